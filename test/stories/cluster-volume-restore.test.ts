/** Tests what `cctl cluster apply` plans for a leaving machine's volumes. test/volume-restore/ has the real restic. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { HOSTNAME_LABEL } from "../../k0s/volumes/persistent-volumes.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { readVolumeRestoreRecord } from "../../state/volume-restore.ts";
import { updateVolumeBackupRecord } from "../../supervisor/volume-backup/records.ts";
import { VOLUME_RESTORE_UNIT, runVolumeRestoreJob } from "../../supervisor/volume-restore/operation.ts";
import { k0sError } from "../support/fake-k0s.ts";
import { buildPersistentVolume, buildPodWithClaim, serveVolumesApi } from "../support/fake-volumes-api.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { type StoryNode, activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(300_000);

const HEAD = `all:
  cluster: { name: shop, endpoint: 10.0.0.50 }
  volumes: {}
  backup:
    s3: { endpoint: "https://s3.test", bucket: shop, accessKeyId: id, secretAccessKeyFrom: { file: /etc/corium/secrets/s3 } }`;

const volumeOf = (node: string): string => `/var/lib/volumes/pvc-${node}_shop_on-${node}`;
const VOLUMES = ["c1", "c2", "w1"].map((node) => ({
  spec: {
    local: { path: volumeOf(node) },
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }] }],
      },
    },
  },
}));

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

async function boot(name: string, number: number): Promise<StoryNode> {
  const node = await site.boot(name, number);
  node.machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  return node;
}

async function loseMachine(lost: string, isBucketUp = true): Promise<void> {
  const names = lost === "w1" ? ["c1", "w1"] : ["c1", "c2", "c3"];
  for (const [at, name] of names.entries()) await boot(name, 11 + at);
  site.operator.put("secrets/s3", "the bucket's key");
  site.write(names, HEAD);
  const created = await site.apply();
  expect(created.status, created.all).toBe(0);
  for (const name of names) site.node(name).k0s.on("kubectl get persistentvolumes", JSON.stringify({ items: VOLUMES }));
  await site.powerOff(lost);
  const list = async () => (isBucketUp ? ok([]) : fail("refused", "connection refused"));
  Object.assign((await boot(lost, 30)).services, { repositories: { openBucket: () => ({ list }) } });
  site.write(names, HEAD);
  site.log.length = 0;
}

test.each(["w1", "c2"])("the machine that replaces %s is to restore exactly that member's volumes", async (name) => {
  await loseMachine(name);
  const { meta } = site.node(name).state;
  const planned = await site.apply(`--replace ${name} --dry-run`);
  expect(planned.all).toContain(`volume data:\n    - shop/on-${name}: NO COPY was found`);
  expect(readVolumeRestoreRecord(meta)).toBeUndefined();
  // After an interrupted run the old member may be gone, and the flag is then not required.
  const isRemoved = site.kubernetesNodes.delete(name);
  const applied = await site.apply(isRemoved ? "--yes" : `--replace ${name} --yes`);
  expect(applied.status, applied.all).toBe(0);
  expect(readVolumeRestoreRecord(meta)).toMatchObject({
    mode: "all",
    scope: { nodes: [name], volumes: [volumeOf(name)] },
  });
});

test("no member is removed while the copies or the claims cannot be listed", async () => {
  await loseMachine("w1", false);
  expect((await site.apply("--replace w1 --yes")).all).toMatch(
    /failed to read the backup destination[^]*--volume-data none/,
  );
  expect((await site.apply("--replace w1 --dry-run --volume-data none")).all).toContain("shop/on-w1: not restored");
  site.node("c1").k0s.on("kubectl get persistentvolumes", k0sError("timed out"));
  expect((await site.apply("--replace w1 --yes")).all).toContain("failed to list the PersistentVolumes");
  expect(site.log).toEqual([]);
});

test("the plan to remove a machine says which volumes have no copy, and which pods stay pending", async () => {
  const [c1, w1] = [await boot("c1", 11), await boot("w1", 12)];
  site.operator.put("secrets/s3", "the bucket's key");
  site.write(["c1", "w1"], HEAD);
  expect((await site.apply()).status).toBe(0);
  const cluster = serveVolumesApi(c1.machine, "admin");
  const items = [buildPersistentVolume("pvc-1", "shop/db", "w1"), buildPersistentVolume("pvc-2", "shop/log", "w1")];
  cluster.pods = [buildPodWithClaim("db-0", "shop/db")];
  c1.k0s.on("kubectl get persistentvolumes", JSON.stringify({ items }));
  for (const { spec } of items) w1.machine.put(`${spec.local.path}/rows`, "");
  for (const { machine } of [c1, w1])
    machine.programs.set("systemd-analyze", () => "Next elapse: Mon 2100-01-01 00:00:00 UTC\n");
  const good = { snapshot: "1", at: "2026-03-01T00:00:00Z", sizeBytes: 1, consistency: "paused" } as const;
  updateVolumeBackupRecord(w1.state, "s3:https://s3.test/shop/volumes/shop", {
    volumes: [{ name: "shop/log", path: "/var/lib/volumes/pvc-2_shop_log", good }],
  });
  site.write(["c1"], HEAD);
  const plan = async (): Promise<string> => (await site.apply("--remove w1 --dry-run")).out;
  expect(await plan()).toContain(`  copies of the volumes:
    - shop/db: w1 has made NO COPY of it
    - shop/log: the last copy is from ${good.at}; later changes are only on w1
  pods that stay Pending:
    - shop/db-0, which uses claim shop/db

`);
  updateVolumeBackupRecord(w1.state, "s3:https://s3.test/shop/volumes/shop", { repository: "/srv/copies/restic-w1" });
  expect(await plan()).toContain(`shop/log: the last copy, from ${good.at}, is ALSO ON w1`);
  cluster.isDown = true;
  await site.powerOff("w1");
  expect(await plan()).toMatch(/shop\/db: unknown whether it has a copy[^]*every pod that uses claim shop\/db/);
  Object.assign(c1.services, { repositories: { openBucket: () => ({ list: async () => ok([]) }) } });
  expect(await plan()).toContain("shop/db: NO COPY from w1 was found at the backup destination");
});

test("a restore on a worker stops and starts the claim's pods through a controller", async () => {
  const applications = site.serveApplications();
  const [, w1] = [await boot("c1", 11), await boot("w1", 12)];
  site.operator.put("secrets/s3", "the bucket's key");
  site.write(["c1", "w1"], HEAD);
  expect((await site.apply()).status).toBe(0);
  applications.declare({ name: "shop", claims: { db: "w1" }, workloads: [{ name: "db", claims: ["db"] }] });
  const repositories = { openBucket: openS3Bucket };
  Object.assign(w1.services, { repositories });
  const onStart = () => ok(void runVolumeRestoreJob({ ...w1.services, ...repositories }));
  w1.machine.unitTable.set(VOLUME_RESTORE_UNIT, { ...activeFakeUnit, onStart });
  w1.machine.put("/proc/self/mountinfo", "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n");
  site.log.length = 0;
  const restored = await site.cctl("volume restore w1 /var/lib/volumes/pvc-db_shop_db --empty --stop-pods --yes");
  expect([restored.status, site.log], restored.all).toEqual([
    0,
    ["stop Deployment shop/db", "start Deployment shop/db"],
  ]);
});
