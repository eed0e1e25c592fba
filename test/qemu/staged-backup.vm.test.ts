// budget: 2400 s
// needs: runc
/**
 * Backs up a volume that a real container mounts, with a power loss during the upload. The test takes containerd's
 * place, because the simulator runs no pods. Each case continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { dirname, join } from "node:path";
import { RUNC_ARGV } from "../../k0s/pods/freezer.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { toStagePath } from "../../supervisor/volume-backup/model.ts";
import { RUNC } from "../container/pause/hold-pause.ts";
import { findHostRunc, startContainer } from "../container/pause/runc.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createQcow2Image } from "./harness/disk.ts";
import { startTestHttpServer } from "./harness/http.ts";
import { getTestImage } from "./harness/image.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { openVmNodeOnDisks } from "./harness/one-node.ts";

const DATA = "/var/shop/db";
const STAGE = toStagePath(DATA);
const SLOW_MS = 600_000;

const [image, operator] = await Promise.all([getTestImage(), createTestCctlUser()]);
const copies = { serial: "copies", path: join(operator.directory, "copies.qcow2"), format: "qcow2" } as const;
await createQcow2Image(copies.path, { sizeMiB: 4096 });
const disks = [await createSystemDiskOverlay(image, operator.directory), copies];
const node = await openVmNodeOnDisks({ name: "staged-backup", disks }, operator);
const server = startTestHttpServer({ respond: () => new Response(Bun.file(findHostRunc())) });
afterAll(() => Promise.all([node.close(), server.stop()]));

const DOCUMENT = `role: single
node: { name: node1 }
api: { enabled: true }
disks:
  - { name: copies, device: { serial: copies }, filesystem: ext4, mountPoint: /srv/copies }
backup:
  enabled: true
  recipients: [${(await operator.must(["backup", "key"])).trim()}]
  schedule: yearly
  path: /var/corium/backups
  volumes: { path: /srv/copies, directories: [${DATA}] }
`;

const hashTable = (directory = DATA): Promise<string> => node.shell.must(`sha256sum <${directory}/table`);
const hasStage = async (): Promise<boolean> => (await node.shell.run(`test -e ${dirname(STAGE)}`)).exitCode === 0;

/** Writes enough for the volume to count as busy, and returns the hash of the new table. */
async function rewriteTable(): Promise<string> {
  await node.shell.must(`mkdir -p ${DATA} && dd if=/dev/urandom of=${DATA}/table bs=1M count=16 conv=fsync`);
  return hashTable();
}

const step = createTestSequence(3 * SLOW_MS);
let copiedHash: string;

step("a backup leaves no stage behind", async () => {
  await node.switchOn(DOCUMENT);
  const download = `await Bun.write("${RUNC_ARGV[0]}", await fetch("${server.url}"))`;
  await node.shell.must(`BUN_BE_BUN=1 corium -e '${download}' && chmod +x ${RUNC_ARGV[0]}`, SLOW_MS);
  copiedHash = await rewriteTable();
  await startContainer(node, "db", DATA, "rw");
  await operator.must(["backup", "run", "node1"], SLOW_MS);
  expect(await hasStage()).toBe(false);
});

step("the container runs during the upload, and the stage is removed after a power loss", async () => {
  const written = await rewriteTable();
  await node.shell.must("systemctl start --no-block corium-backup.service");
  // Only restic has this flag. The brackets keep the pattern from matching this script.
  const uploader = `grep -ls 'cleanup-cach[e]' /proc/[0-9]*/cmdline | cut -d/ -f3 | grep .`;
  await node.shell.must(`until pid=$(${uploader}); do sleep 0.5; done; kill -STOP $pid; sync`, SLOW_MS);
  expect(await hashTable(STAGE)).toBe(written);
  expect(JSON.parse(await node.shell.must(`${RUNC} state db`)).status).toBe("running");
  await node.cut();
  await node.switchOn();
  await node.until("the stage is removed", async () => !(await hasStage()));
  expect(await hashTable()).toBe(written);
});

step("the last complete copy is restored, and the next backup succeeds", async () => {
  await operator.must(["volume", "restore", "node1", DATA, "--yes"], SLOW_MS);
  expect(await hashTable()).toBe(copiedHash);
  await operator.must(["backup", "run", "node1"], SLOW_MS);
});
