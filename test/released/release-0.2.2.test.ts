/** Opens the formats that were new in cb540977 (README.md). */
import { describe, expect, onTestFinished, test } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readWrittenContents } from "../../apply/secret-content.ts";
import { readClusterRecords } from "../../cctl/store/cluster-record.ts";
import { listSecretContentFields } from "../../config/secrets/secret-content.ts";
import { readEncryptionKeyId, writeEncryptionFiles } from "../../k0s/secret-encryption/keys.ts";
import { mayHoldEncryptedSecrets } from "../../k0s/secret-encryption/marker.ts";
import { ENCRYPTION_FILES } from "../../k0s/secret-encryption/model.ts";
import { formatWriter, parseEncryptionRecord } from "../../k0s/secret-encryption/record.ts";
import { queryOwnKeptVolumes } from "../../k0s/volumes/keep/node-annotation.ts";
import { reconcileVolumes } from "../../k0s/volumes/keep/reconcile.ts";
import { decryptAgeStream } from "../../lib/archive/age.ts";
import { parseBackups } from "../../lib/archive/order.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { readConsoleLease } from "../../provision/console-address/lease.ts";
import { readKeptAddress } from "../../provision/kept-address/record.ts";
import { restoreDatabaseFromCopy } from "../../state/copy-restore.ts";
import { readDatastoreDecision, readDatastoreRequest } from "../../state/first-boot-datastore.ts";
import type { StateMetadataKey } from "../../state/meta.ts";
import { openState } from "../../state/open.ts";
import { readDataGeneration } from "../../state/restored.ts";
import { readOwnTakeover, readRepositoryIdentity } from "../../supervisor/volume-backup/records.ts";
import { planVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { readCatalog } from "../../supervisor/volume-restore/catalog.ts";
import { serveAddonVolumes } from "../support/fake-addon-volumes.ts";
import { fakeApi } from "../support/fake-api.ts";
import { fakeHost } from "../support/fake-host.ts";
import { serveVolumesApi } from "../support/fake-volumes-api.ts";
import { decryptSampleBackup } from "../support/sample-backup.ts";
import { unwrap } from "../support/unwrap.ts";
import { listReleasedRepositoryFiles, openReleasedStore, readFixture, readJsonFixture } from "./fixtures.ts";
import { type ReleasedNode, openReleasedNode } from "./node.ts";
import { readConfigStatus, start } from "./start.ts";

const RESTORED_AT_MS = 1_799_418_061_157;
const operator = openReleasedStore("cb540977");
const backupKey = unwrap(await operator.store.readKey("backupKey"))!;

const readText = (name: string): string => readFixture(`cb540977/${name}`).toString();

function open(name: string): ReleasedNode {
  const node = openReleasedNode(`cb540977/${name}`);
  onTestFinished(node.close);
  return node;
}

test.each(["s1", "restored"])(
  "%s starts in sync, and the upgrade only syncs SQLite and closes the pods",
  async (name) => {
    const node = open(name);
    const readFiles = () => node.fake.paths("/etc").map((path) => [path, node.fake.text(path)]);
    const kine =
      '    kine:\n      dataSource: "sqlite://file:/var/lib/k0s/db/state.db?mode=rwc&_journal=WAL&_synchronous=FULL"\n';
    const expected = readFiles().map(([path, text]) => [
      path,
      text?.replace(/(?<=^ {2}storage:\n)/m, kine).replaceAll(/^ +ip6? saddr @operators\d accept\n/gm, ""),
    ]);
    expect(await start(node)).toBe("succeeded");
    expect(readFiles()).toEqual(expected);
    for (const unit of node.fake.unitTable.keys()) await node.fake.systemd.start(unit);
    expect(await readConfigStatus(node)).toEqual({ state: "in-sync", reasons: [] });
  },
);

test("the store's records say which machines are controllers", async () => {
  const [stored] = unwrap(await readClusterRecords(operator, "demo"));
  expect(stored?.record.machines).toMatchObject({ c1: { isController: true }, w1: { isController: false } });
});

describe("the backups", () => {
  test("of a cluster with encrypted Secrets have format 2, and open with the store's key", async () => {
    const file = { name: "backup.tar.age", bytes: readFixture("cb540977/backup.tar.age") };
    expect(unwrap(await decryptSampleBackup(file, backupKey))).toMatchObject({
      manifest: { format: 2, encryptedSecrets: true, hostname: "s1", dataSinceMs: expect.any(Number) },
      document: open("s1").fake.text("/etc/corium/config.yaml"),
    });
  });

  test("of a restored node have its generation in their name", () => {
    const files = readText("backup-names.txt")
      .trim()
      .split("\n")
      .map((name) => ({ name }));
    expect(parseBackups(files).map(({ generation }) => generation)).toEqual([0, RESTORED_AT_MS]);
    expect(readDataGeneration(open("restored").state.meta).generation).toBe(RESTORED_AT_MS);
  });
});

test("the database's copy replaces a damaged database", () => {
  const node = open("s1");
  const directory = mkdtempSync(join(tmpdir(), "corium-released-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const paths = nodePaths(directory);
  mkdirSync(join(directory, "state"));
  writeFileSync(join(directory, "state/corium.db.copy"), node.fake.text("/var/lib/corium/state/corium.db.copy") ?? "");
  writeFileSync(paths.marker, "");
  writeFileSync(paths.database, "damaged".repeat(1000));
  // The sticky bit says that the copy is current.
  chmodSync(paths.database, 0o1600);
  unwrap(restoreDatabaseFromCopy(paths, RESTORED_AT_MS));
  const state = unwrap(openState(paths));
  const restored = [state.claim.get(), state.baseline.get()];
  state.close();
  expect(restored).toEqual([node.state.claim.get(), node.state.baseline.get()]);
});

describe("the encrypted Secrets", () => {
  test("get the same key again from sa.key", async () => {
    const { fake } = open("s1");
    const readFiles = () => Object.values(ENCRYPTION_FILES).map((path) => fake.text(path));
    const written = readFiles();
    for (const path of Object.values(ENCRYPTION_FILES)) unwrap(await fake.files.remove(path));
    unwrap(await writeEncryptionFiles(fake.files));
    expect(readFiles()).toEqual(written);
  });

  test("are recorded on the controller and in the cluster", async () => {
    const { files } = open("s1").fake;
    expect(await mayHoldEncryptedSecrets(files, undefined)).toBe(true);
    const record = parseEncryptionRecord(JSON.parse(readText("encryption-record.json")));
    const writer = formatWriter("encrypted", unwrap(await readEncryptionKeyId(files)));
    expect([record?.stored, record?.writers.get("s1")]).toEqual(["encrypted", writer]);
  });
});

test("secret content is read back from k0s's files", async () => {
  const { fake, state } = open("s1");
  const contents = await readWrittenContents(fake, listSecretContentFields(unwrap(planVolumeTask(state)).document));
  expect(Object.fromEntries(contents)).toEqual({
    "addons[hello].valuesFrom": expect.stringContaining("the-login"),
    "manifests[site].files[tls.yaml].contentFrom": unwrap(await operator.files.readText("secrets/tls.yaml")),
  });
});

test("a node keeps its address from before the new router, and the console's lease", async () => {
  const host = fakeHost({ files: { "/var/lib/corium/state/lease.json": readText("lease.json") } });
  expect(await readKeptAddress(host, nodePaths())).toEqual({
    address: "10.0.2.11",
    prefix: 24,
    link: "host0",
    lease: "192.168.1.11",
    members: [{ mac: "02:00:00:00:00:21", address: "192.168.1.21" }],
  });
  const files = readJsonFixture<Record<string, { content: string }>>("cb540977/console-lease.json");
  for (const [path, { content }] of Object.entries(files)) host.put(path, content);
  expect(unwrap(await readConsoleLease(host))?.linkId).toBe("eno1");
});

test("the volume repositories say which machine took over, and which copy was restored", async () => {
  const { fake: host, state, gate } = open("restored");
  for (const [path, content] of listReleasedRepositoryFiles("cb540977")) host.put(`/var/copies/${path}`, content);
  host.programs.set("findmnt", () => JSON.stringify({ filesystems: [{ target: "/var" }] }));
  const own = readRepositoryIdentity(state)!;
  host.programs.set("restic", ({ argv }) => (argv.join().includes(own.name) ? readText("volume-snapshots.txt") : "[]"));
  const ports = { host, paths: { ...gate.paths, runDir: "/run/corium" }, openBucket: openS3Bucket };
  const { document } = unwrap(planVolumeTask(state));
  const read = async (passwords: Record<string, string>) =>
    unwrap(await readCatalog(ports, { document, cluster: "shop", passwords }, undefined, () => true));

  const passwords: Record<string, string> = {};
  for (const { id, encryptedPassword } of (await read({})).locked) {
    const chunks = streamFromChunks(Buffer.from(encryptedPassword, "base64"));
    passwords[id] = String(await collectStream(decryptAgeStream(chunks, backupKey)));
  }
  expect(passwords[own.name]).toBe(own.password);
  expect(readOwnTakeover(state)).toMatchObject({ predecessors: ["s1-faca2b6ad556"], repository: own.name });
  expect(await read(passwords)).toMatchObject({
    snapshots: [{ name: "/srv/shop", sequence: 2, repository: own.name }],
    takeovers: [readOwnTakeover(state)],
    rollbacks: [{ name: "/srv/shop", snapshot: expect.stringMatching(/^364f05cc/) }],
  });
});

test("a kept volume stays kept, and a guarded one is kept once its add-on drops the claim", async () => {
  const host = fakeHost();
  const { cluster } = serveAddonVolumes(host);
  Object.assign(cluster, readJsonFixture<object>("cb540977/kept-volumes.json"));
  expect(await queryOwnKeptVolumes(host, "w1")).toMatchObject([{ name: "shop/uploads", addon: "shop" }]);
  cluster.runHelm();
  cluster.deleteClaims();
  expect(unwrap(await reconcileVolumes(host)).kept).toMatchObject([{ name: "shop/uploads" }, { name: "shop/db" }]);
});

test("a controller lists the recorded changes of an application", async () => {
  const api = await fakeApi({ state: open("s1").state });
  serveVolumesApi(api.fake, "admin");
  api.fake.setHttp(async ({ url }) => ok({ url, status: 200, body: readFixture("cb540977/application-changes.json") }));
  const change = { from: { version: "2.0.0" }, copies: [{ name: "shop/db", snapshot: "0123456789" }] };
  expect((await api.call("GET", "/v1/application-changes")).json).toMatchObject({
    applications: [{ name: "shop", changes: [change] }],
  });
});

test("the first boot's records say what to do with a datastore, and which restore a controller has joined", () => {
  const { meta } = open("site/c1").state;
  const records = readJsonFixture<Record<string, string>>("cb540977/meta.json");
  for (const [key, value] of Object.entries(records)) meta.set(key as StateMetadataKey, value);
  expect(readDatastoreRequest(meta)).toEqual({ side: "disk-1", expected: { id: "5d456ab8", hasWorkers: true } });
  expect(readDatastoreDecision(meta)).toMatchObject({ filesystems: [expect.any(String)], outcome: "to-replace" });
  expect(readDataGeneration(meta).generation).toBe(RESTORED_AT_MS);
});
