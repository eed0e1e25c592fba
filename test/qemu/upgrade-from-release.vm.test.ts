// budget: 5400 s
/**
 * Sets a node up with the image and the cctl of an earlier release, and backs it up. The cctl of this source tree then
 * takes over that store, upgrades the node and restores the backup (docs/development/testing.md).
 */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { cctlPath, createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { createTestSequence } from "../support/sequence.ts";
import { countFlushesWithData } from "./harness/commit-order.ts";
import { createRawImage } from "./harness/disk.ts";
import { createMirroredSystemOverlays } from "./harness/installed.ts";
import { openVmNodeOnDisks } from "./harness/one-node.ts";
import { EARLY_RELEASE, prepareEarlierRelease } from "./harness/released-image.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { createReplaceableCctl } from "./harness/replaceable-cctl.ts";
import { UPGRADE_TIMEOUT_MS, createUpgradeDataDisks, wrapUpgradeTestNode } from "./harness/upgraded-node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const PARITY_SERIALS = ["parity-a", "parity-b", "parity-c"];
const PARITY_DEVICES = JSON.stringify(PARITY_SERIALS.map((serial) => ({ serial })));
const PARITY_ARRAY = `  - { name: parity, level: 5, devices: ${PARITY_DEVICES}, mountPoint: /srv/parity }\n`;
/** One directory on each array: the system's state and data, a RAID 1 and a RAID 5. */
const DIRECTORIES = ["/var/lib/corium", "/var", "/var/lib/k0s", "/srv/parity"];
const FILES = DIRECTORIES.map((directory) => `${directory}/cargo`).join(" ");

const { image, program } = await prepareEarlierRelease("upgrade-from-release", EARLY_RELEASE);
const client = createReplaceableCctl(program);
afterAll(() => client.remove());
const operator = await createTestCctlUser({ command: [client.path] });
const next = await buildTestRelease(operator.directory, "2.0.0-dev", {});
const disks = [
  ...(await createMirroredSystemOverlays(image, operator.directory)),
  ...(await createUpgradeDataDisks(operator.directory)),
  ...PARITY_SERIALS.map((serial) => ({ serial, path: createRawImage(join(operator.directory, serial), 48) })),
];
const { node, start, run, cctl, status, belongings, told } = wrapUpgradeTestNode(
  await openVmNodeOnDisks({ name: "upgrade-from-release", disks }, operator),
);
afterAll(() => node.close());

const step = createTestSequence(2 * UPGRADE_TIMEOUT_MS);
let before: object = {};
let checksums = "";

const appendToFiles = async () =>
  (checksums = await run(`head -c 100000 /dev/urandom | tee -a ${FILES} >/dev/null; sync; sha256sum ${FILES}`));
const readParityPolicy = () => run("cat /sys/block/$(basename $(readlink -f /dev/md/parity))/md/consistency_policy");

async function expectIntact(): Promise<void> {
  expect(await belongings()).toEqual(before);
  expect(await run(`sha256sum ${FILES}`)).toBe(checksums);
  await appendToFiles();
}

async function listProtectedDirectories(): Promise<string[]> {
  const found = [];
  for (const directory of DIRECTORIES) if ((await countFlushesWithData(run, directory)) === 0) found.push(directory);
  return found;
}

async function changeRelease(...argv: Parameters<typeof cctl>): Promise<void> {
  const result = await cctl(...argv, "--yes");
  if (result.exitCode !== 0) throw new Error(await told(result));
  await expectIntact();
}

step("the earlier release runs on a mirrored system, and sends commits to md with their flush", async () => {
  await start("", PARITY_ARRAY);
  // This release renders its own files, so only the node's identity and data are compared with the earlier one's.
  before = { ...(await belongings()), files: expect.any(Array) };
  await appendToFiles();
  expect([await listProtectedDirectories(), await readParityPolicy()]).toEqual([[], "ppl"]);
});

step("this cctl opens the store and a backup of the earlier release", async () => {
  await operator.must(["backup", "node1", "--file", "old.tar.age"], UPGRADE_TIMEOUT_MS);
  client.install(cctlPath);
  expect(await operator.must(["backup", "check", "old.tar.age"])).toContain("is a valid backup");
});

step("an upgrade keeps the data and protects every array", async () => {
  await changeRelease("upgrade", next.path);
  expect(await status()).toMatchObject({ running: { digest: next.release.digest }, failed: [] });
  expect(await run("nft list ruleset")).toContain("10.9.0.1");
  expect([await listProtectedDirectories(), await readParityPolicy()]).toEqual([DIRECTORIES, "bitmap"]);
});

step("a rollback keeps the data and loses the protection", async () => {
  await changeRelease("rollback");
  expect(await listProtectedDirectories()).toEqual([]);
});

step("a second upgrade keeps the data and protects every array again", async () => {
  await changeRelease("upgrade", next.path, "--retry-failed");
  expect(await listProtectedDirectories()).toEqual(DIRECTORIES);
});

step("the upgraded node survives a power cut and takes a change", async () => {
  await node.cut();
  await node.switchOn();
  await expectIntact();
  const changed = (await run("cat /etc/corium/config.yaml")).replace("swappiness: 7", "swappiness: 8");
  const file = node.file("changed.yaml", changed);
  await operator.must(["apply", "node1", "--file", file, "--yes", "--confirm-within", "1h"], UPGRADE_TIMEOUT_MS);
  await operator.must(["confirm", "node1"], UPGRADE_TIMEOUT_MS);
  expect(await run("cat /proc/sys/vm/swappiness")).toBe("8");
});

step("the backup of the earlier release brings back a deleted object on the upgraded node", async () => {
  await run("k0s kubectl delete configmap shop -n default");
  await operator.must(["restore", "node1", "old.tar.age", "--yes"], UPGRADE_TIMEOUT_MS);
  expect(await run("k0s kubectl get configmap shop -n default -o 'jsonpath={.data.open}'")).toBe("daily");
});
