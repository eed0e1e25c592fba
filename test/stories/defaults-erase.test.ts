/** Tests that no command erases a volume without a copy. The backup unit is faked; test/volume-backup/ has the real one. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { takeVolumeTask, VOLUME_BACKUP_UNIT } from "../../supervisor/backup/volume-requests.ts";
import { updateVolumeBackupRecord } from "../../supervisor/volume-backup/records.ts";
import { planVolumeTask } from "../../supervisor/volume-backup/run-task.ts";
import { installFakeBackups } from "../support/fake-backups.ts";
import { addFakeTpmPrograms } from "../support/fake-cryptsetup/system-volumes.ts";
import { buildPersistentVolume, serveVolumesApi } from "../support/fake-volumes-api.ts";
import { unwrap } from "../support/unwrap.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(120_000);

const DB = { name: "shop/db", path: "/var/lib/volumes/pvc-db_shop_db" };
const NO_BACKUPS = { enabled: false };
const S3 = {
  endpoint: "https://s3.test",
  bucket: "shop",
  accessKeyId: "id",
  secretAccessKeyFrom: { file: "/etc/corium/secrets/s3" },
};
const NEW_ROLE = { w1: { role: "controller+worker" } };

let site: ClusterSite;
let head: string;
let copyProblem: string | undefined;
beforeEach(() => void ([site, copyProblem] = [createClusterSite(), undefined]));
afterEach(() => site.close());

function fakeBackupUnit(): void {
  const { machine, state, services } = site.node("w1");
  const start: typeof machine.systemd.start = async (unit) => {
    const request = unit === VOLUME_BACKUP_UNIT ? await takeVolumeTask(machine) : undefined;
    if (!request?.ok || request.value === undefined) return machine.systemd.start(unit);
    const [{ id, copy }, at] = [request.value, new Date().toISOString()];
    site.log.push(`${copy?.isSafety ? "safety copy" : "copy"} of ${copy?.paths.join(", ")}`);
    const volumes = [{ ...DB, good: { snapshot: "0123456789", at, sizeBytes: 1, consistency: "paused" } } as const];
    const lastCopy = { id, at, volumes, ...(copyProblem && { problem: copyProblem }) };
    updateVolumeBackupRecord(state, unwrap(planVolumeTask(state)).location, { lastCopy });
    return ok(undefined);
  };
  const { ports } = installFakeBackups(machine, state);
  Object.assign(services, {
    backups: { ...ports, host: { ...machine, systemd: { ...machine.systemd, start } } },
    repositories: { openBucket: openS3Bucket },
  });
}

/** Creates a cluster whose worker has the volume shop/db. */
async function createCluster(backup: object, controllers: object = {}): Promise<void> {
  for (const [at, name] of ["c1", "w1"].entries())
    (await site.boot(name, 11 + at)).machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  site.operator.put("secrets/s3", "the bucket's key", { mode: 0o600 });
  const recipients = [(await site.cctl("backup key")).out.trim()];
  const all = {
    cluster: { name: "shop", endpoint: "10.0.0.50" },
    volumes: {},
    backup: backup === NO_BACKUPS ? backup : { enabled: true, recipients, volumes: {}, ...backup },
  };
  head = `all: ${JSON.stringify(all)}\ncontrollers: ${JSON.stringify(controllers)}`;
  site.write(["c1", "w1"], head);
  const created = await site.apply();
  expect(created.status, created.all).toBe(0);
  site.node("w1").machine.put(`${DB.path}/rows`, "1");
  const items = [buildPersistentVolume("pvc-db", DB.name, "w1")];
  site.node("c1").k0s.on("kubectl get persistentvolumes", JSON.stringify({ items }));
  if (backup !== NO_BACKUPS) fakeBackupUnit();
  site.log.length = 0;
}

function encryptWorker(): void {
  const { machine } = site.node("w1");
  const encryption = { devices: {}, unlockedBy: "tpm" };
  machine.put("/run/corium/boot.json", JSON.stringify({ mode: "disk", encryption }));
  machine.put("/sys/class/tpm/tpm0/tpm_version_major", "2\n");
  addFakeTpmPrograms(machine);
}

test("a change of role does not erase a volume that has no copy, unless --no-backup says so", async () => {
  await createCluster(NO_BACKUPS);
  encryptWorker();
  site.write(["c1", "w1"], head, NEW_ROLE);
  const refused = await site.apply("--replace w1 --yes");
  expect([refused.status, site.log]).toEqual([1, []]);
  expect(refused.all).toMatch(/refusing to erase shop\/db without a copy[^]*--no-backup[^]*does not back up volumes/);
  const asked = await site.apply("--replace w1 --no-backup", { answers: ["n"] });
  expect(asked.all).toContain("reset w1, and erase shop/db WITHOUT A COPY?");
});

test("a replacement backs up a volume for the new machine, and makes a safety copy of a volume that is not restored", async () => {
  await createCluster({ s3: S3 });
  encryptWorker();
  site.write(["c1", "w1"], head, NEW_ROLE);
  const { machine } = site.node("c1");
  const next = machine.http;
  serveVolumesApi(machine, "admin");
  // The cluster has recorded no change of an application.
  const http: typeof next = async (request) =>
    request.url.includes("/configmaps?")
      ? ok({ url: request.url, status: 200, body: Buffer.from('{"items":[]}') })
      : next(request);
  Object.assign(machine, { http });
  expect((await site.apply("--replace w1", { answers: ["n"] })).all).toContain("and erase shop/db after a copy?");
  copyProblem = "the bucket is full";
  for (const flags of ["", "--volume-data none", "--prefer w1:shop/db=backup"])
    expect((await site.apply(`--replace w1 --yes ${flags}`.trim())).err).toMatch(/the bucket is full[^]*--no-backup/);
  expect(site.log.filter((line) => line.includes("copy") || line.includes("reset"))).toEqual([
    `copy of ${DB.path}`,
    `safety copy of ${DB.path}`,
    `safety copy of ${DB.path}`,
  ]);
  site.log.length = 0;
  const forced = await site.apply("--replace w1 --no-backup", { answers: ["y", "n"] });
  expect(forced.all).toContain("and erase shop/db EVEN IF THE COPY FAILS?");
  expect(forced.err).toContain("going on without a last copy");
  expect(site.log.slice(0, 2)).toEqual([`copy of ${DB.path}`, "reset w1"]);
});

test("a removal copies the volumes that it erases, and a dead machine leaves without a copy", async () => {
  await createCluster({ s3: S3 });
  site.write(["c1"], head);
  expect((await site.apply("--remove w1 --dry-run")).all).not.toContain("copy the volumes");
  encryptWorker();
  const { out } = await site.apply("--remove w1 --dry-run");
  expect(out).toContain("shop/db: copied before it is erased");
  expect(out).not.toContain("NO COPY");
  copyProblem = "the bucket is full";
  expect((await site.apply("--remove w1 --yes")).err).toContain("nothing was erased");
  expect(site.log.splice(0)).toEqual([`safety copy of ${DB.path}`]);
  await site.powerOff("w1");
  const removed = await site.apply("--remove w1 --yes");
  expect([removed.status, site.log], removed.all).toEqual([0, ["delete w1"]]);
});

test("a reset keeps the volumes on a plain system disk and names the flag, with which it copies them first", async () => {
  await createCluster({ s3: S3 });
  const { out } = await site.cctl("reset w1 --wipe-disks --dry-run");
  expect(out).toMatch(/kept:[^]*volume claim shop\/db.*`cctl reset --wipe-volumes` erases it/);
  const asked = await site.cctl("reset w1 --wipe-volumes", { answers: ["no"] });
  expect(asked.all).toContain("confirm the reset, and erase shop/db after a copy");
  copyProblem = "the bucket is full";
  expect((await site.cctl("reset w1 --wipe-volumes --confirm w1")).status).toBe(1);
  copyProblem = undefined;
  const reset = await site.cctl("reset w1 --wipe-volumes --confirm w1");
  expect(reset.out).toContain("w1: shop/db has the safety copy 01234567");
  expect(site.log).toEqual([`safety copy of ${DB.path}`, `safety copy of ${DB.path}`, "reset w1"]);
});

test("a copy on a disk that the reset erases does not count", async () => {
  await createCluster({ s3: S3, volumes: { path: "/srv/copies" } });
  expect((await site.cctl("reset w1 --wipe-volumes --dry-run")).status).toBe(0);
  encryptWorker();
  site.write(["c1", "w1"], head, NEW_ROLE);
  for (const refused of [await site.cctl("reset w1 --confirm w1"), await site.apply("--replace w1 --yes")]) {
    expect([refused.status, site.log]).toEqual([1, []]);
    expect(refused.all).toContain("the reset also erases its backup destination, /srv/copies/volumes/shop");
  }
  expect((await site.cctl("reset w1 --confirm w1 --no-backup")).status).toBe(0);
  expect(site.log).toEqual(["reset w1"]);
});

test("an excluded volume is not erased unasked", async () => {
  await createCluster({ s3: S3, volumes: { exclude: [DB.name] } });
  const refused = await site.cctl("reset w1 --wipe-volumes --confirm w1");
  expect([refused.status, site.log]).toEqual([1, []]);
  expect(refused.out).toContain("shop/db: NO COPY is made: backup.volumes.exclude leaves it out");
});

test("an add-on is uninstalled only after its volumes were copied on their machines", async () => {
  const addons = [{ name: "shop", namespace: "shop", chart: "oci://r.example/shop", version: "1.0.0" }];
  await createCluster({ s3: S3 }, { addons });
  const annotations = { "meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop" };
  const toClaim = (name: string) => ({
    metadata: { name, namespace: "shop", annotations },
    spec: { volumeName: `pvc-${name}` },
  });
  const { k0s, state } = site.node("c1");
  const claims = [toClaim("db"), toClaim("nfs")];
  k0s.on("kubectl get persistentvolumeclaims", () => JSON.stringify({ items: isRemoving() ? [] : claims }));
  const isRemoving = (): boolean => state.operations.list().some(({ kind }) => kind === "addon-remove");
  expect((await site.cctl("addon remove c1 shop --yes")).all).toMatch(
    /own StorageClass[^]*refusing to erase shop\/nfs/,
  );
  claims.pop();
  expect((await site.cctl("addon remove c1 shop", { answers: ["n"] })).all).toContain("erase shop/db after a copy?");
  copyProblem = "the bucket is full";
  expect([(await site.cctl("addon remove c1 shop --yes")).status, isRemoving()]).toEqual([1, false]);
  copyProblem = undefined;
  const removed = await site.cctl("addon remove c1 shop --yes");
  expect([isRemoving(), site.log.at(-1)], removed.all).toEqual([true, `safety copy of ${DB.path}`]);
});
