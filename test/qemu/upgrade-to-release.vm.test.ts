// budget: 5400 s
/**
 * Sets a node up with the image and the cctl of the last release, upgrades it with the files of this one, and rolls it
 * back. A release has no root shell, so the test sees only what an operator sees. Each case continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { version } from "../../lib/core/version.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { openVmNodeOnDisks } from "./harness/one-node.ts";
import { findReleaseFile, prepareRehearsal } from "./harness/rehearsal.ts";
import { LAST_RELEASE, prepareEarlierRelease } from "./harness/released-image.ts";
import { createReplaceableCctl } from "./harness/replaceable-cctl.ts";
import { UPGRADE_TIMEOUT_MS, createUpgradeDataDisks, wrapUpgradeTestNode } from "./harness/upgraded-node.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const directory = mkdtempSync(join(tmpdir(), "corium-to-release-"));
const release = join(directory, "release");
await prepareRehearsal(release);
const { image, program } = await prepareEarlierRelease("upgrade-to-release", LAST_RELEASE);
const client = createReplaceableCctl(program);
const operator = await createTestCctlUser({ command: [client.path] });
const disks = [await createSystemDiskOverlay(image, directory), ...(await createUpgradeDataDisks(directory))];
const kubePort = await findFreePort();
const { node, start, status } = wrapUpgradeTestNode(
  await openVmNodeOnDisks({ name: "upgrade-to-release", disks, hostPorts: { 6443: kubePort } }, operator),
);
afterAll(async () => {
  await node.close();
  client.remove();
  rmSync(directory, { recursive: true, force: true });
});

const step = createTestSequence(UPGRADE_TIMEOUT_MS);
const cctl = (...args: readonly string[]): Promise<string> => operator.must(args, UPGRADE_TIMEOUT_MS);
let before: object;
let document: string;

function requestShopObject(method: string): Promise<Response> {
  const { clusters, users } = parse(readFileSync(join(operator.directory, "kubeconfig"), "utf8"));
  const decode = (data: string): string => Buffer.from(data, "base64").toString();
  const tls = {
    ca: decode(clusters[0].cluster["certificate-authority-data"]),
    cert: decode(users[0].user["client-certificate-data"]),
    key: decode(users[0].user["client-key-data"]),
  };
  return fetch(`https://127.0.0.1:${kubePort}/api/v1/namespaces/default/configmaps/shop`, { method, tls });
}

/** Returns the node's identity, array and overlay key, and an object that k0s stores on that array. */
async function readBelongings(): Promise<object> {
  const { machineID, management, storage, overlay } = await node.until("a healthy node", async () => {
    const found = await operator.status("node1");
    return found?.health.verdict === "healthy" && found.config.state === "in-sync" && found;
  });
  const [arrays, keys] = [storage.arrays.map(({ name }) => name), overlay.map(({ publicKey }) => publicKey)];
  return { machineID, management, arrays, keys, object: await (await requestShopObject("GET")).json() };
}

async function listBackups(): Promise<string[]> {
  const names = (await cctl("backup", "list", "node1")).match(/corium-node1-\S+\.age/g) ?? [];
  return [...new Set(names)].toSorted();
}

async function expectBackupAdded(): Promise<void> {
  const earlier = await listBackups();
  await cctl("backup", "run", "node1");
  const backups = await listBackups();
  expect([backups.length, backups]).toEqual([earlier.length + 1, expect.arrayContaining(earlier)]);
}

step("the last release runs a node, and keeps a backup on it", async () => {
  await start(`backup: { enabled: true, schedule: yearly, recipients: [${(await cctl("backup", "key")).trim()}] }\n`);
  // The API masks the overlay's key, and only the last release has a shell here.
  document = await node.shell.must("cat /etc/corium/config.yaml");
  node.file("kubeconfig", await cctl("kubeconfig", "node1"));
  await expectBackupAdded();
  await cctl("backup", "node1", "--file", "old.tar.age");
  before = await readBelongings();
  expect(before).toMatchObject({ arrays: ["data"], object: { data: { open: "daily" } } });
});

step("the node, its data, its backups, its kubeconfig and the cctl store all work with this release", async () => {
  const backups = await listBackups();
  client.install(findReleaseFile(release, "-linux-x64"));
  await cctl("upgrade", "node1", findReleaseFile(release, "-amd64.raucb"), "--yes");
  expect(await readBelongings()).toEqual(before);
  expect(await status()).toMatchObject({ running: { version }, failed: [] });
  expect(await listBackups()).toEqual(expect.arrayContaining(backups));
  await expectBackupAdded();
});

step("the node rolls back after an ordinary apply, and the last release continues its backups", async () => {
  const changed = document.replace("swappiness: 7", "swappiness: 8");
  await cctl("apply", "node1", "--file", node.file("changed.yaml", changed), "--yes");
  const backups = await listBackups();
  await cctl("rollback", "node1", "--yes");
  expect(await readBelongings()).toEqual(before);
  expect((await status()).running?.version).toStartWith("0.2.2");
  await node.shell.waitReady(UPGRADE_TIMEOUT_MS);
  expect(await node.shell.must("sysctl -n vm.swappiness")).toBe("8");
  expect(await listBackups()).toEqual(backups);
  await expectBackupAdded();
});

step("after a second upgrade, the backup of the last release brings back a deleted object", async () => {
  await cctl("upgrade", "node1", findReleaseFile(release, "-amd64.raucb"), "--yes", "--retry-failed");
  expect(await readBelongings()).toEqual(before);
  expect((await requestShopObject("DELETE")).status).toBe(200);
  await cctl("restore", "node1", "old.tar.age", "--yes");
  expect(await readBelongings()).toMatchObject({ object: { data: { open: "daily" } } });
});
