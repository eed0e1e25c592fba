/** Tests `cctl status --hardware` with the real client and API, on a node that has not had its first boot. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import type { HardwareReport, HardwareSecureBoot } from "../../api/hardware.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { HARDWARE_REPORT_PATH, HARDWARE_UNIT, requestHardwareReport } from "../../supervisor/hardware/request.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { unpackTar } from "../support/unpack-tar.ts";
import { startStoryNode, type StoryNode } from "./story-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const REPORT: HardwareReport = {
  board: { vendor: "Acme\u001b[2J", model: "B1\nCPU" },
  disks: [{ path: "/dev/sda", sizeBytes: 2 ** 30, model: "\u009b0m" }],
  devicesWithoutDriver: [],
  problems: ["failed to read the CPU: timed out after 40 s"],
};

let node: StoryNode;
let operator: FakeHost;
let runs: number;
/** What the unit prints, or undefined if it fails. */
let unitOutput: string | undefined;
const cctl = (...argv: string[]): Promise<CctlResult> => runCctl(operator, ["--yes", ...argv]);

beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  runs = 0;
  unitOutput = JSON.stringify(REPORT);
  node.services.host.systemd.start = async (unit) => {
    if (unit !== HARDWARE_UNIT) return ok(undefined);
    runs += 1;
    if (unitOutput === undefined) return fail("systemd", "a timeout was exceeded");
    node.machine.put(HARDWARE_REPORT_PATH, unitOutput);
    return ok(undefined);
  };
  await cctl("pki", "init");
  await cctl("enroll", node.address, "--code", node.code(), "--fingerprint", node.fingerprint, "--name", "n1");
});
afterEach(() => node.close());

test("prints firmware strings as text, and tells unknown from none", async () => {
  const { status, out } = await cctl("status", "n1", "--hardware");
  expect(status).toBe(0);
  expect(out.split("\n")).toContainValues([
    "machine   unknown",
    String.raw`board     Acme\x1b[2J B1\nCPU`,
    String.raw`/dev/sda  1 GiB  unknown    unknown  \x9b0m`,
    "Devices without a driver: none",
    "Firmware that failed to load: unknown",
    "warning: failed to read the CPU: timed out after 40 s",
  ]);
  expect(JSON.parse((await cctl("status", "n1", "--hardware", "--output", "json")).out)).toEqual(REPORT);
});

test.each<[HardwareSecureBoot, string, string | undefined]>([
  [
    { isEnabled: true, microsoftCa2023: "missing" },
    "on, the firmware lacks Microsoft UEFI CA 2023",
    "keeps its old boot loader",
  ],
  [
    { isEnabled: false, microsoftCa2023: "missing" },
    "off, the firmware lacks Microsoft UEFI CA 2023",
    "only if you turn",
  ],
  [{ isEnabled: true, microsoftCa2023: "present" }, "on, the firmware has Microsoft UEFI CA 2023", undefined],
  [{ isEnabled: true }, "on", undefined],
])("warns only if the 2023 CA is known to be missing: %j", async (secureBoot, summary, effect) => {
  unitOutput = JSON.stringify({ secureBoot, problems: [] });
  const { out } = await cctl("status", "n1", "--hardware");
  expect(out).toContain(` Secure Boot ${summary}\n`);
  expect(out.split("warning: ")[1]).toEqual(effect && expect.stringContaining(effect));
});

test("the support archive has the report, and its index lists the report's problems", async () => {
  await cctl("support", "n1", "--file", "/s.tar.zst");
  const members = unpackTar(Bun.zstdDecompressSync(operator.node("/s.tar.zst")?.content ?? new Uint8Array()));
  const read = (file: string): string =>
    new TextDecoder().decode(members?.find(({ name }) => name.endsWith(file))?.content);
  expect(JSON.parse(read("/hardware.json"))).toEqual(REPORT);
  expect(read("/CONTENTS.txt")).toContain("hardware.json: failed to read the CPU");
});

test("a plain status collects nothing, and concurrent requests share one run", async () => {
  await cctl("status", "n1");
  expect(runs).toBe(0);
  await Promise.all([1, 2].map(() => requestHardwareReport(node.services.host)));
  expect(runs).toBe(1);
});

test.each([
  ["a timeout was exceeded", undefined],
  ["its output is incomplete", '{"problems":'],
])("fails instead of showing an earlier report if %s", async (reason, output) => {
  await cctl("status", "n1", "--hardware");
  unitOutput = output;
  const { status, out, err } = await cctl("status", "n1", "--hardware");
  expect([status, out]).toEqual([1, ""]);
  expect(err).toContain(reason);
  expect(err).toContain("cctl logs n1 corium-hardware");
});

test("refuses anything but one node", async () => {
  for (const argv of [[], ["n1", "n2"], ["n1", "--watch"], ["n1", "--check"], ["--file", "cluster.yaml"]])
    expect((await cctl("status", "--hardware", ...argv)).status).toBe(2);
});
