/**
 * Adds a disk to a running node with the real tools on loop devices. The node's files and systemd are fake, but
 * starting a mount unit really mounts the disk below a temporary directory.
 */
import { afterAll, afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { readWrittenMount } from "../../provision/storage/mount-plan.ts";
import { resumeAddition } from "../../supervisor/operations/disk-add/carry-out.ts";
import { fakeHost } from "../support/fake-host.ts";
import { addStorage, BARE, growingNode } from "../support/growing-node.ts";
import { dropMedium, hostOn, inventoryOf, Killed, lookFolder } from "./install-rig.ts";
import { attach, type LoopDevice, mountedNodes, sh, whyNoLoop } from "./loop-device.ts";

const reason = whyNoLoop("mkfs.ext4", "tune2fs", "e2fsck", "mount", "findmnt", "partx");
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);
setDefaultTimeout(300_000);

const attached: LoopDevice[] = [];
const unmount = (device: LoopDevice): void => mountedNodes(device).forEach((node) => sh("umount", node));
afterEach(() => attached.splice(0).forEach((device) => (unmount(device), device.detach())));
afterAll(dropMedium);

const FIRST = "{ name: first, device: { serial: LOOP }, mountPoint: /srv/first }";
const withSecond = (more: string): string =>
  `${BARE}disks: [${FIRST}, { name: second, device: { serial: LOOP2 }, mountPoint: /srv/second${more} }]\n`;

/** Creates a node that uses the first disk, which holds a file. The second disk has a foreign filesystem. */
async function setUpNode() {
  const [first, second] = [attach(80), attach(64)];
  const devices = [first, second];
  attached.push(...devices);
  sh("mkfs.ext4", "-q", "-L", "OLD", second.path);
  const root = lookFolder();
  const fake = fakeHost({
    files: Object.fromEntries(devices.map(({ path }) => [path, ""])),
    newUnits: (unit) => ({
      onStart: (on) => {
        const { point = "", uuid } = readWrittenMount(unit, on.text(`/etc/systemd/system/${unit}`) ?? "") ?? {};
        const device = devices.find(({ path }) => sh("blkid", "-p", "-s", "UUID", "-o", "value", path) === uuid);
        if (device !== undefined && mountedNodes(device).length === 0)
          sh("mount", "--mkdir", device.path, join(root, point));
        return ok(undefined);
      },
    }),
  });
  const tools = hostOn(devices).host;
  let fatalCommand: string | undefined;
  const exec: Host["exec"] = async (request) => {
    // Skip chattr, because its path exists only in the fake filesystem.
    if (request.argv[0] === "chattr") return tools.exec({ argv: ["true"] });
    const result = await tools.exec(request);
    if (fatalCommand !== undefined && request.argv.join(" ").startsWith(fatalCommand)) throw new Killed();
    return request.argv[0] === "findmnt" ? { ...result, stdout: result.stdout.replaceAll(root, "") } : result;
  };
  const node = growingNode({ host: { ...fake, exec }, inventory: () => inventoryOf(devices) });
  expect(await addStorage(node, `${BARE}disks: [${FIRST}]\n`)).toBeUndefined();
  writeFileSync(join(root, "srv/first/precious"), "data");
  return { first, second, root, node, dieAfter: (command?: string) => void (fatalCommand = command) };
}

describe.skipIf(reason !== undefined)("a second data disk [needs root, loop devices]", () => {
  test("is refused without wipe; with wipe it is formatted and mounted, and the first disk is unchanged", async () => {
    const { first, second, root, node } = await setUpNode();
    unmount(first);
    const before = [first.digest(), second.digest()];
    expect(await addStorage(node, withSecond(""))).toContain('holds data: ext4 "OLD"');
    const onFirst = withSecond(", wipe: true").replace("{ serial: LOOP2 }", "{ minSize: 65MiB }");
    expect(await addStorage(node, onFirst, true)).toContain("belongs to disks[first]");
    expect([first.digest(), second.digest()]).toEqual(before);
    expect(await addStorage(node, withSecond(", wipe: true"))).toBeUndefined();
    expect(sh("findmnt", "-no", "SOURCE", join(root, "srv/second"))).toBe(second.path);
    expect(first.digest()).toBe(before[0] ?? "");
  });

  test.each(["wipefs --lock", "mkfs.ext4", "tune2fs"])(
    "is completed by the next daemon after a crash following %s",
    async (command) => {
      const { second, root, node, dieAfter } = await setUpNode();
      dieAfter(command);
      await expect(addStorage(node, withSecond(", wipe: true"))).rejects.toBeInstanceOf(Killed);
      dieAfter();
      await resumeAddition(node);
      expect(node.state.operations.list()[0]).toMatchObject({ phase: "succeeded" });
      expect(node.state.owned.list()[1]?.uuid).toBe(sh("blkid", "-p", "-s", "UUID", "-o", "value", second.path));
      expect(readFileSync(join(root, "srv/first/precious"), "utf8")).toBe("data");
      unmount(second);
      sh("e2fsck", "-fn", second.path);
    },
  );
});
