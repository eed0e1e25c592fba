// budget: 3600 s
/** Tests an upgrade to the next Kubernetes minor version, which cannot be rolled back, on a mirrored system. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version as THIS_VERSION } from "../../lib/core/version.ts";
import { getTestImage } from "./harness/image.ts";
import { createMirroredSystemOverlays } from "./harness/installed.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { openVmNodeOnDisks } from "./harness/one-node.ts";
import { buildTestRelease, NEXT_RELEASE_EDITS, NEXT_K0S_MINOR_EDITS } from "./harness/releases.ts";
import { createUpgradeDataDisks, UPGRADE_TIMEOUT_MS, wrapUpgradeTestNode } from "./harness/upgraded-node.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";

setDefaultTimeout(2 * UPGRADE_TIMEOUT_MS);

const directory = mkdtempSync(join(tmpdir(), "corium-upgrade-mirror-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test("a mirrored system backs up, upgrades to the next k0s minor version, and boots from its second disk alone", async () => {
  const name = "upgrade-mirror";
  const [first, second] = await createMirroredSystemOverlays(await getTestImage(), directory);
  const data = await createUpgradeDataDisks(directory);
  const { node, start, cctl, status, belongings, told } = wrapUpgradeTestNode(
    await openVmNodeOnDisks({ name, disks: [first, second, ...data] }, await createTestCctlUser()),
  );
  try {
    const [next] = await Promise.all([
      buildTestRelease(directory, "5.0.0-dev", { edits: [...NEXT_RELEASE_EDITS, ...NEXT_K0S_MINOR_EDITS] }),
      start(),
    ]);
    const before = await belongings();
    const upgraded = await cctl("upgrade", next.path, "--kubernetes", "--yes");
    expect(upgraded.exitCode, await told(upgraded)).toBe(0);
    expect(await belongings()).toEqual(before);
    expect(await status()).toMatchObject({
      running: { k0sVersion: next.release.k0sVersion },
      backup: { version: THIS_VERSION },
    });
    await node.operator.must(["backup", "fetch", "node1", "--file", "before.age"], UPGRADE_TIMEOUT_MS);
    expect(await node.operator.must(["backup", "check", "before.age"])).toContain("v1.36.");
    const rollback = await cctl("rollback", "--yes");
    expect([rollback.exitCode, rollback.stderr]).toEqual([
      1,
      expect.stringContaining("is too old to safely use a datastore"),
    ]);
  } finally {
    await node.close();
  }
  await withVm({ name: `${name}-second`, disks: [second, ...data], shell: false }, async (vm) => {
    const [, slot] = await vm.console.expect(/phase: [a-z -]+\(slot (.)\)/, UPGRADE_TIMEOUT_MS, {
      unless: /boot failed; rebooting/,
    });
    expect(slot).toBe("B");
  });
});
