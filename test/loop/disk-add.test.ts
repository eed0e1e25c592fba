/**
 * Adds a disk to a running node with the real tools on loop devices. The node's files and systemd are fake, but
 * starting a mount unit really mounts the disk below a temporary directory.
 */
import { afterAll, afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { parseInstalledMountUnit } from "../../render/mount-plan.ts";
import { resumeDiskAddition } from "../../supervisor/operations/disk-add/execute.ts";
import { fakeHost } from "../support/fake-host.ts";
import { addStorageAndWait, DOCUMENT_WITHOUT_STORAGE, createDiskAddTestNode } from "../support/disk-add-node.ts";
import {
  removeFakeBootMedia,
  createLoopHost,
  readLoopInventory,
  SimulatedPowerLoss,
  createScratchDirectory,
} from "./install-rig.ts";
import {
  attachLoopDevice,
  type LoopDevice,
  listMountedLoopNodes,
  runOrThrow,
  loopTestSkipReason,
} from "./loop-device.ts";

const reason = loopTestSkipReason("mkfs.ext4", "tune2fs", "e2fsck", "mount", "findmnt", "partx");
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);
setDefaultTimeout(300_000);

const attached: LoopDevice[] = [];
const unmount = (device: LoopDevice): void =>
  listMountedLoopNodes(device).forEach((node) => runOrThrow("umount", node));
afterEach(() => attached.splice(0).forEach((device) => (unmount(device), device.detach())));
afterAll(removeFakeBootMedia);

const FIRST = "{ name: first, device: { serial: LOOP }, mountPoint: /srv/first }";
const withSecond = (more: string): string =>
  `${DOCUMENT_WITHOUT_STORAGE}disks: [${FIRST}, { name: second, device: { serial: LOOP2 }, mountPoint: /srv/second${more} }]\n`;

/** Creates a node that uses the first disk, which holds a file. The second disk has a foreign filesystem. */
async function setUpNode() {
  const [first, second] = [attachLoopDevice(80), attachLoopDevice(64)];
  const devices = [first, second];
  attached.push(...devices);
  runOrThrow("mkfs.ext4", "-q", "-L", "OLD", second.path);
  const root = createScratchDirectory();
  const fake = fakeHost({
    files: Object.fromEntries(devices.map(({ path }) => [path, ""])),
    newUnits: (unit) => ({
      onStart: (on) => {
        const { point = "", uuid } = parseInstalledMountUnit(unit, on.text(`/etc/systemd/system/${unit}`) ?? "") ?? {};
        const device = devices.find(
          ({ path }) => runOrThrow("blkid", "-p", "-s", "UUID", "-o", "value", path) === uuid,
        );
        if (device !== undefined && listMountedLoopNodes(device).length === 0)
          runOrThrow("mount", "--mkdir", device.path, join(root, point));
        return ok(undefined);
      },
    }),
  });
  const tools = createLoopHost(devices).host;
  let fatalCommand: string | undefined;
  const exec: Host["exec"] = async (request) => {
    // Skip chattr, because its path exists only in the fake filesystem.
    if (request.argv[0] === "chattr") return tools.exec({ argv: ["true"] });
    const result = await tools.exec(request);
    if (fatalCommand !== undefined && request.argv.join(" ").startsWith(fatalCommand)) throw new SimulatedPowerLoss();
    return request.argv[0] === "findmnt" ? { ...result, stdout: result.stdout.replaceAll(root, "") } : result;
  };
  const node = createDiskAddTestNode({ host: { ...fake, exec }, inventory: () => readLoopInventory(devices) });
  expect(await addStorageAndWait(node, `${DOCUMENT_WITHOUT_STORAGE}disks: [${FIRST}]\n`)).toBeUndefined();
  writeFileSync(join(root, "srv/first/precious"), "data");
  return { first, second, root, node, dieAfter: (command?: string) => void (fatalCommand = command) };
}

describe.skipIf(reason !== undefined)("a second data disk [needs root, loop devices]", () => {
  test("is refused without wipe; with wipe it is formatted and mounted, and the first disk is unchanged", async () => {
    const { first, second, root, node } = await setUpNode();
    unmount(first);
    const before = [first.digest(), second.digest()];
    expect(await addStorageAndWait(node, withSecond(""))).toContain('contains data: ext4 "OLD"');
    const onFirst = withSecond(", wipe: true").replace("{ serial: LOOP2 }", "{ minSize: 65MiB }");
    expect(await addStorageAndWait(node, onFirst, true)).toContain("is already used by disks[first]");
    expect([first.digest(), second.digest()]).toEqual(before);
    expect(await addStorageAndWait(node, withSecond(", wipe: true"))).toBeUndefined();
    expect(runOrThrow("findmnt", "-no", "SOURCE", join(root, "srv/second"))).toBe(second.path);
    expect(first.digest()).toBe(before[0] ?? "");
  });

  test.each(["wipefs --lock", "mkfs.ext4", "tune2fs"])(
    "is completed by the next daemon after a crash following %s",
    async (command) => {
      const { second, root, node, dieAfter } = await setUpNode();
      dieAfter(command);
      await expect(addStorageAndWait(node, withSecond(", wipe: true"))).rejects.toBeInstanceOf(SimulatedPowerLoss);
      dieAfter();
      await resumeDiskAddition(node);
      expect(node.state.operations.list()[0]).toMatchObject({ phase: "succeeded" });
      expect(node.state.owned.list()[1]?.uuid).toBe(
        runOrThrow("blkid", "-p", "-s", "UUID", "-o", "value", second.path),
      );
      expect(readFileSync(join(root, "srv/first/precious"), "utf8")).toBe("data");
      unmount(second);
      runOrThrow("e2fsck", "-fn", second.path);
    },
  );
});
