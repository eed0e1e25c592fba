/**
 * Test cases for adding storage in service. Added storage stays until a reset, so these cases change the node's
 * document permanently and must run last.
 */
import { expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { createRawImage } from "../harness/disk.ts";
import type { SingleVmNode } from "../harness/one-node.ts";

const SLOW_MS = 900_000;
const DIAGNOSTICS =
  "lsblk -o +SERIAL; cat /proc/mdstat; journalctl -b -n 60 --no-pager -u corium-apid -u 'srv-*.mount'";

const directory = mkdtempSync(join(tmpdir(), "corium-grow-"));
process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
/** Creates disks with their own image files, so that they survive a power loss. */
const disksOf = (serials: readonly string[]) =>
  serials.map((serial) => ({ serial, path: createRawImage(join(directory, `${serial}.raw`), 128) }));

/** The extra disks that these cases need on the shared VM. */
export const MACHINE = { disks: disksOf(["grow-plain", "grow-a", "grow-b"]) };

const run = (node: SingleVmNode, script: string): Promise<string> =>
  node.shell.must(`(set -e; ${script}) || { ${DIAGNOSTICS}; false; }`, SLOW_MS);
const plainDisk = (name: string) => ({ name, device: { serial: name }, mountPoint: `/srv/${name}` });

/** Writes the node's document with these entries added, and returns its path. */
async function writeExtendedDocument(node: SingleVmNode, entries: Readonly<Record<string, object>>): Promise<string> {
  const document = parse(await run(node, "cat /etc/corium/config.yaml")) as Record<string, readonly object[]>;
  for (const [list, entry] of Object.entries(entries)) document[list] = [...(document[list] ?? []), entry];
  return node.file("grown.yaml", stringify(document));
}

const add = (node: SingleVmNode, file: string) =>
  node.operator.cctl(["disk", "add", "node1", "--file", file, "--yes"], SLOW_MS);

async function mustAdd(node: SingleVmNode, file: string): Promise<string> {
  const { exitCode, stdout, stderr } = await add(node, file);
  expect(exitCode, `${stdout}${stderr}${await run(node, DIAGNOSTICS)}`).toBe(0);
  return stdout;
}

const expectInSync = async (node: SingleVmNode): Promise<void> =>
  expect(await node.operator.must(["diff", "node1", "--output", "json"], SLOW_MS)).toContain("in-sync");

/** The test cases by name, which site.vm.test.ts runs on its shared node. */
export const CASES: Record<string, (node: SingleVmNode) => Promise<void>> = {
  async "a data disk and an encrypted mirror are added, and k0s runs on"(node) {
    const k0s = "systemctl show -p MainPID k0scontroller";
    const before = await run(node, k0s);
    const file = await writeExtendedDocument(node, {
      disks: plainDisk("grow-plain"),
      raid: { name: "grown", level: 1, devices: [{ serial: "grow-a" }, { serial: "grow-b" }], filesystem: "none" },
      luks: {
        name: "vault",
        device: "/dev/md/grown",
        unlock: "passphrase",
        passphrase: "correct horse battery staple",
        mountPoint: "/srv/vault",
      },
    });
    const applied = await node.operator.cctl(["apply", "node1", "--file", file, "--yes"], SLOW_MS);
    expect(applied.stderr).toContain("cctl disk add");
    expect(await mustAdd(node, file)).toContain("serial grow-plain");
    await run(node, "for each in grow-plain vault; do mountpoint /srv/$each; echo data >/srv/$each/precious; done");
    expect(await node.operator.must(["status", "node1"], SLOW_MS)).toContain("grown");
    await expectInSync(node);
    expect(await run(node, k0s)).toBe(before);
  },
};
