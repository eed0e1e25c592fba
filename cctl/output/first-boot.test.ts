import { afterEach, expect, test } from "bun:test";
import type { FirstBootPlan, InstallOffer } from "../../api/wire.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { type ScriptedNode, startScriptedNode } from "../../test/support/scripted-node.ts";
import { formatFirstBootPlan } from "./first-boot.ts";

const LIVE: FirstBootPlan = { isLive: true, willInstall: false, disks: [], problems: [], warnings: [] };
const format = (plan: Partial<FirstBootPlan>) => formatFirstBootPlan({ ...LIVE, ...plan }, (text) => text);
const offer = (serial: string, consent: InstallOffer["consent"], content = ""): InstallOffer => ({
  path: "/dev/sda",
  sizeBytes: 2 ** 34,
  serial,
  ref: { serial },
  isAccepted: true,
  consent,
  content,
  reason: "",
});

test("shows each disk with its use and effect, then the problems, and escapes the node's text", () => {
  const disk = { device: "/dev/sda", description: "/dev/sda (M)", sizeBytes: 1, use: "system" };
  const lines = format({
    willInstall: true,
    disks: [{ ...disk, effect: "erased", content: "ext4 \u001b[2J" }],
    problems: [{ severity: "error", code: "no-card", path: "links[0].match", message: "not found" }],
  });
  expect(lines).toEqual([
    "installs Corium and reboots; disks:",
    expect.stringContaining("  /dev/sda (M): system; WILL BE ERASED; contains ext4 "),
    "the installation or the first boot would refuse this document:",
    "  error: links[0].match: not found",
  ]);
  expect(lines.join("")).not.toContain("\u001b");
});

test("says that the line erases a disk when no disk is blank", () => {
  expect(format({ availableDisks: [offer("A", "wipe-own"), offer("B", "wipe", "ext4")] }).slice(-2)).toEqual([
    "no disk is blank; to ERASE one and install on it, add a line such as:",
    "  install: { disk: { serial: B }, wipe: true }",
  ]);
});

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

test("enroll and apply warn that nothing will be installed, with the disks and the line to add", async () => {
  const installHint = "install: { disk: { serial: A } }";
  const firstBoot = { ...LIVE, availableDisks: [offer("A", "none")], installHint };
  const answer = { fields: [], restarted: [], files: [], consequences: [], warnings: [], firstBoot };
  node = await startScriptedNode(({ method, path }) => ({
    body:
      method === "GET" && path === "/v1/config"
        ? { etag: '"1"' }
        : { ...answer, enrolled: true, status: path.includes("dryRun") ? "planned" : "applied", operations: [] },
  }));
  const host = fakeHost({ nowMs: Date.now(), files: { "/n.yaml": "role: single\n" } });
  const cctl = (line: string) => runCctl(host, line.split(" "));
  await cctl("pki init");
  const { address, fingerprint } = node;
  for (const line of [
    `enroll ${address} --fingerprint ${fingerprint} --code AAAA-AAAA --name n1 -f /n.yaml`,
    "apply n1 -f /n.yaml --yes",
    "apply n1 -f /n.yaml --yes --output json",
  ]) {
    const { status, out, err } = await cctl(line);
    expect([line, status]).toEqual([line, 0]);
    const text = line.includes("json") ? err : out + err;
    for (const part of ["warning: nothing will be installed", "serial A, 16 GiB): blank", installHint])
      expect(text).toContain(part);
    expect(text).not.toContain("will bootstrap");
  }
});
