// budget: 2700 s
/** Damages the filesystems of a data array and a data disk, and repairs them in the rescue menu as a user would. */
import { afterAll, expect } from "bun:test";
import { createTestSequence } from "../support/sequence.ts";
import { MIRRORED_NODE_DOCUMENT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { PROMPT_READ_PAUSE_MS, bootRescueMenu, createConsoleTypist } from "./harness/typist.ts";

const TIMEOUT_MS = 900_000;
const DOCUMENT = `${MIRRORED_NODE_DOCUMENT}disks:
  - { name: media, device: { serial: media }, filesystem: xfs, mountPoint: /srv/media }
`;
const MENU = /type a letter, then press Enter:/;

/**
 * On ext4, this script removes a file's directory entry but keeps its inode, which `e2fsck -p` refuses to repair. On
 * XFS, it sets a wrong link count; that filesystem still mounts.
 */
const DAMAGE = `set -e
array=$(findmnt -no SOURCE /var/lib/k0s) disk=$(findmnt -no SOURCE /srv/media)
echo orders | tee /var/lib/k0s/kept /var/lib/k0s/lost >/srv/media/kept
inode=$(stat -c %i /srv/media/kept)
systemctl stop var-lib-k0s.mount srv-media.mount
printf 'unlink /lost\\nssv state 2\\n' | debugfs -w -f - $array
xfs_db -x -c "inode $inode" -c 'write core.nlinkv2 5' $disk`;

const disks = ["data-a", "data-b", "media"].map((serial) => ({ serial, sizeMiB: 512 }));
const node = await openSingleVmNode(await getTestImage(), { name: "repair", disks });
afterAll(() => node.close());
const run = (script: string): Promise<string> => node.shell.must(script, TIMEOUT_MS);
const type = (line: string, expected: RegExp) => createConsoleTypist(node, TIMEOUT_MS)(line, expected);

const waitForMountJobs = (): Promise<string> =>
  run('while [ -n "$(systemctl show -P Job var-lib-k0s.mount srv-media.mount)" ]; do sleep 3; done');

async function reboot(): Promise<void> {
  node.console.skip();
  await run("systemctl --no-block reboot");
  await node.console.expect(/reboot: Restarting system/, TIMEOUT_MS);
}

/** Repairs the filesystem whose line in the list matches, and returns what the menu printed. */
async function repair(line: RegExp): Promise<string> {
  const [list] = await type("f", /filesystems of[^]*q to go back:/);
  const [, number = ""] = new RegExp(`(\\d) +/dev/[\\w-]+ +${line.source}`).exec(list) ?? [];
  expect(number, list).not.toBe("");
  const [, name = ""] = await type(number, /type: (\S+)\n/);
  return (await type(name, new RegExp(`[^]*${MENU.source}`)))[0];
}

const step = createTestSequence(2 * TIMEOUT_MS);

step("a node whose array has a damaged filesystem reports it, and does not start k0s", async () => {
  await node.switchOn(DOCUMENT);
  await run(DAMAGE);
  await reboot();
  await node.console.expect(/phase: in-service/, TIMEOUT_MS);
  await node.shell.waitReady(TIMEOUT_MS);
  await waitForMountJobs();
  await node.operator.waitInService("node1", TIMEOUT_MS);
  expect((await node.operator.cctl(["status", "node1"], TIMEOUT_MS)).stdout).toMatch(/\/var\/lib\/k0s.*not mounted/);
  const warnings = await node.operator.must(["logs", "node1", "--boot", "--level", "warning"], TIMEOUT_MS);
  expect(warnings).toMatch(/fsck/);
  expect(await run("systemctl show -P ActiveState k0scontroller")).toBe("inactive");
});

step("the rescue menu repairs the ext4 filesystem, and the XFS filesystem that is still mounted", async () => {
  await reboot();
  await bootRescueMenu(node, TIMEOUT_MS);
  // The menu appears before the data disks are ready, and inspects them again on Enter.
  await node.shell.waitReady(TIMEOUT_MS);
  await waitForMountJobs();
  await type("", MENU);
  expect(await repair(/ext4 for \/var\/lib\/k0s: not mounted/)).toMatch(/^repaired\s+\S+ was checked/m);
  expect(await repair(/xfs for \/srv\/media: mounted/)).toMatch(/^repaired\s+\S+ was checked/m);
});

step("the node starts from the menu, with both filesystems and their files", async () => {
  const [, name = ""] = await type("s", /type: (\S+)\n/);
  await Bun.sleep(PROMPT_READ_PAUSE_MS);
  node.console.send(`${name}\r`);
  await node.console.expect(/phase: /, TIMEOUT_MS);
  await node.shell.waitReady(TIMEOUT_MS);
  await markClockSynchronized(node.shell);
  await node.until("a healthy node", async () => (await node.operator.status("node1"))?.health.verdict === "healthy");
  expect(await run("cat /var/lib/k0s/kept /var/lib/k0s/lost+found/* /srv/media/kept")).toBe("orders\norders\norders");
  expect(await run("stat -c %h /srv/media/kept")).toBe("1");
});
