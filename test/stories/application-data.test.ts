/** Tests that cctl copies an application's volumes before it changes. The work of the backup unit is faked. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { selectSettings } from "../../cctl/applications/select.ts";
import { getValueAtPath } from "../../config/path.ts";
import { ok } from "../../lib/core/result.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { takeVolumeTask, VOLUME_BACKUP_UNIT } from "../../supervisor/backup/volume-requests.ts";
import { updateVolumeBackupRecord } from "../../supervisor/volume-backup/records.ts";
import { installFakeBackups } from "../support/fake-backups.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(120_000);

const DB = { name: "shop/db", path: "/var/lib/volumes/pvc-db_shop_db" };

let site: ClusterSite;
let records: Map<string, unknown>;
let copyProblem: string | undefined;

function write(version: string, beforeChange?: false): void {
  const backup = { enabled: true, volumes: { path: "/srv/data", beforeChange } };
  const all = { cluster: { name: "shop", endpoint: "10.0.0.50" }, volumes: {}, backup };
  const addons = [{ name: "shop", namespace: "shop", chart: "oci://r.example/shop", version }];
  const content = "{apiVersion: v1, kind: Namespace, metadata: {name: till}}";
  const manifests = [{ name: "till", files: [{ name: "a.yaml", content }] }];
  site.write(["c1", "w1"], `all: ${JSON.stringify(all)}\ncontrollers: ${JSON.stringify({ addons, manifests })}`);
}

function fakeBackupUnit(name: string): void {
  const { machine, state, services } = site.node(name);
  const start: typeof machine.systemd.start = async (unit) => {
    const request = unit === VOLUME_BACKUP_UNIT ? await takeVolumeTask(machine) : undefined;
    if (!request?.ok || request.value === undefined) return machine.systemd.start(unit);
    const [{ id, copy }, at] = [request.value, new Date().toISOString()];
    site.log.push(`copy ${copy?.paths.join(", ")} on ${name}`);
    const volumes = [{ ...DB, good: { snapshot: "0123456789", at, sizeBytes: 1, consistency: "paused" } } as const];
    const lastCopy = { id, at, volumes, ...(copyProblem && { problem: copyProblem }) };
    updateVolumeBackupRecord(state, "/srv/data/volumes/shop", { volumes, lastCopy });
    return ok(undefined);
  };
  const { ports } = installFakeBackups(machine, state);
  Object.assign(services, { backups: { ...ports, host: { ...machine, systemd: { ...machine.systemd, start } } } });
}

function serveConfigMaps(): void {
  const { machine, k0s } = site.node("c1");
  k0s.on("kubectl apply", ({ stdinText }) => {
    const object: unknown = JSON.parse(stdinText);
    records.set(String(getValueAtPath(object, ["metadata", "name"])), object);
    return "";
  });
  const next = machine.http;
  const http: typeof next = async (request) =>
    request.url.includes("/configmaps?")
      ? ok({ url: request.url, status: 200, body: Buffer.from(JSON.stringify({ items: [...records.values()] })) })
      : next(request);
  Object.assign(machine, { http });
}

beforeEach(async () => {
  [site, records, copyProblem] = [createClusterSite(), new Map(), undefined];
  for (const [at, name] of ["c1", "w1"].entries())
    (await site.boot(name, 11 + at)).machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  write("2.0.0");
  const created = await site.apply();
  expect(created.status, created.all).toBe(0);
  const workloads = [{ name: "db", kind: "StatefulSet", claims: ["db"] } as const];
  site.serveApplications().declare({ name: "shop", workloads, claims: { db: "w1" } });
  site.node("w1").machine.put(`${DB.path}/rows`, "1");
  fakeBackupUnit("w1");
  serveConfigMaps();
  site.log.length = 0;
});
afterEach(() => site.close());

test("cluster apply copies a worker's volume first, and names and records the copy", async () => {
  write("3.0.0");
  const planned = await site.apply("--dry-run");
  expect(planned.out).toMatch(/data of shop:\n {2}shop\/db on w1: copied first[^]*1\. copy the volumes of shop/);
  expect(site.log).toEqual([]);
  expect((await site.apply()).all).toContain("w1: shop/db copied as snapshot 01234567");
  expect(site.log).toEqual([`copy ${DB.path} on w1`, "change c1"]);
  const refused = await site.apply("--rollback-data shop --yes");
  expect([refused.status, refused.all]).toEqual([1, expect.stringContaining("found: 2.0.0, copied at")]);
});

test.each([
  ["shop", "2.0.0", true],
  ["till", "2.0.0", false],
  ["till", "3.0.0", true],
])("a rollback of %s beside the add-on in %s starts pods before the apply: %p", async (name, version, startsEarly) => {
  const document = site.documentOf("c1");
  const nothing = { copies: [], workloads: [] };
  const to = document && selectSettings(document, name);
  const changes = [{ ...nothing, from: { digest: "newer" }, to, rollback: { ...nothing, stage: "applying" } }];
  records.set(`corium-changes-${name}`, { data: { application: name, changes: JSON.stringify(changes) } });
  write(version);
  const { status, all } = await site.apply(`--rollback-data ${name} --yes`);
  expect([status, all.includes("that its hooks may need")], all).toEqual([0, startsEarly]);
  expect(all).toContain(`pods of ${name} started`);
});

test("nothing changes after a failed copy, and the hint leads on without one", async () => {
  copyProblem = "the bucket is full";
  write("3.0.0");
  expect((await site.apply()).err).toMatch(/the bucket is full[^]*pass --no-backup/);
  expect(site.documentOf("c1")?.addons[0]?.version).toBe("2.0.0");
  const applied = await site.apply("--yes --no-backup");
  expect([applied.status, applied.out]).toEqual([0, expect.stringContaining("shop/db on w1: last copy")]);
  write("4.0.0", false);
  expect((await site.apply()).status).toBe(0);
  expect(site.log).toEqual([`copy ${DB.path} on w1`, "change c1", "change c1"]);
});

test("cctl apply finds the volume's machine in the local node list, and changes nothing after a failed copy", async () => {
  const text = site.node("c1").state.baseline.get()?.document.text ?? "";
  site.operator.put("c1.yaml", text.replace("2.0.0", "3.0.0"));
  copyProblem = "the bucket is full";
  expect((await site.cctl("apply c1 -f c1.yaml --yes")).status).toBe(1);
  copyProblem = undefined;
  expect((await site.cctl("apply c1 -f c1.yaml --yes")).out).toContain("shop/db copied as snapshot 01234567");
  expect(site.log).toEqual([`copy ${DB.path} on w1`, `copy ${DB.path} on w1`, "change c1"]);
  site.log.length = 0;
  site.operator.put("c1.yaml", text);
  expect((await site.cctl("apply c1 -f c1.yaml --yes --no-backup")).status).toBe(0);
  expect(site.log).toEqual(["change c1"]);
});

test("a machine that still runs copies its volumes before it is replaced, and is not reset without that copy", async () => {
  (await site.boot("w1", 23)).machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  Object.assign(site.node("w1").services, { repositories: { openBucket: openS3Bucket } });
  site.node("c1").k0s.on("kubectl get persistentvolumes", '{"items":[]}');
  write("2.0.0");
  const plan = async (flags: string) => (await site.apply(`--replace w1 --dry-run ${flags}`)).all;
  expect(await plan("--volume-data none")).not.toContain("copy the volumes");
  copyProblem = "the bucket is full";
  expect((await site.apply("--replace w1 --yes")).err).toMatch(/the bucket is full[^]*--no-backup/);
  expect(site.log.splice(0)).toEqual([`copy ${DB.path} on w1`]);
  expect(await plan("--prefer w1:shop/db=backup")).toMatch(/shop\/db: NOT copied again(?![^]*copy the volumes)/);
  copyProblem = undefined;
  const replaced = await site.apply("--replace w1 --yes --prefer backup");
  expect(replaced.out).toContain("shop/db: copied once more before the reset");
  expect([replaced.status, site.log], replaced.all).toEqual([
    0,
    [`copy ${DB.path} on w1`, "reset w1", "delete w1", "join w1"],
  ]);
});

test("a record that was edited into something invalid refuses the change, and names its ConfigMap", async () => {
  records.set("corium-changes-shop", { data: { application: "shop", changes: "[{}]" } });
  write("3.0.0");
  expect((await site.apply()).all).toContain("kubectl delete configmap -n kube-system corium-changes-shop");
  expect(site.log).toEqual([]);
});
