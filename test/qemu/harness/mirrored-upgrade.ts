/** Tests an upgrade to the next Kubernetes minor version, which cannot be rolled back, on a mirrored system. */
import { expect } from "bun:test";
import { join } from "node:path";
import { testImage } from "./image.ts";
import { installedPair } from "./installed.ts";
import { openOperator } from "../../../sandbox/qemu/node.ts";
import { openNodeOn } from "./one-node.ts";
import { buildRelease, NEXT, NEXT_K0S } from "./releases.ts";
import { dataDisks, SLOW_MS, upgradedNode } from "./upgraded-node.ts";
import { withVm } from "../../../sandbox/qemu/vm.ts";

export async function mirroredToNextMinor(directory: string): Promise<void> {
  const name = "upgrade-mirrored";
  const nodeDirectory = join(directory, name);
  const [first, second] = await installedPair(await testImage(), nodeDirectory);
  const data = await dataDisks(nodeDirectory);
  const { node, start, cctl, status, belongings, told } = upgradedNode(
    await openNodeOn({ name, disks: [first, second, ...data] }, await openOperator()),
  );
  try {
    const [next] = await Promise.all([
      buildRelease(nodeDirectory, "0.5.0-dev", { edits: [...NEXT, ...NEXT_K0S] }),
      start(),
    ]);
    const before = await belongings();
    const upgraded = await cctl("upgrade", next.path, "--kubernetes", "--yes");
    expect(upgraded.exitCode, await told(upgraded)).toBe(0);
    expect(await belongings()).toEqual(before);
    expect(await status()).toMatchObject({
      running: { k0sVersion: next.release.k0sVersion },
      backup: { version: "0.1.0-dev" },
    });
    await node.operator.must(["backup", "fetch", "node1", "--file", "before.age"], SLOW_MS);
    expect(await node.operator.must(["backup", "check", "before.age"])).toContain("v1.36.");
    const rollback = await cctl("rollback", "--yes");
    expect([rollback.exitCode, rollback.stderr]).toEqual([
      1,
      expect.stringContaining("can't be trusted with a datastore"),
    ]);
  } finally {
    await node.close();
  }
  await withVm({ name: `${name}-second`, disks: [second, ...data], shell: false }, async (vm) => {
    const [, slot] = await vm.console.expect(/phase: [a-z -]+\(slot (.)\)/, SLOW_MS, { unless: /not booting/ });
    expect(slot).toBe("B");
  });
}
