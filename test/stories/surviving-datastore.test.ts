/** The real cctl meets a real first boot on a machine that has a new system disk and its old data disk. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import { ok } from "../../lib/core/result.ts";
import { readRestoreRecord, writeRestoreRecord } from "../../state/restored.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { createFirstBootPlanner } from "../../supervisor/first-boot/preview.ts";
import { fakeGrantStore } from "../support/fake-grant-store.ts";
import { createFakeBootstrapServices, createFirstBootMachine, readFakeBootstrapStatus } from "../support/first-boot.ts";
import {
  SAMPLE_CLUSTER_CA,
  SAMPLE_K0S_ARCHIVE,
  SQLITE_DATASTORE_PATH,
  createTestRestoreService,
  installRestoreTools,
  serializeTestDatabase,
} from "../support/restoring.ts";
import { SAMPLE_BACKUP_CONTENT, SAMPLE_BACKUP_FACTS, encryptSampleBackup } from "../support/sample-backup.ts";
import { type DiskFiles, K0S_ARRAY, SURVIVING_SQLITE, attachSurvivingDisk } from "../support/surviving-disk.ts";
import { type ClusterSite, KUBECONFIG, createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";

setDefaultTimeout(120_000);

const CLUSTER_ID = computeClusterId(SAMPLE_CLUSTER_CA);
const RESTORE = "--restore --backup /c1.age --powered-off c1";
const SIDES = /disk: a SQLite datastore of cluster 442d3cd4.* --prefer (c1:)?datastore=disk\n.*backup: .*DELETED/;

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite("1.2.3")));
afterEach(() => site.close());

async function bootSurvivor(files: DiskFiles, fields: object = { role: "single" }): Promise<() => string | undefined> {
  const { machine: host, state, services } = await site.boot("c1", 11);
  const machine = createFirstBootMachine(undefined);
  for (const path of machine.host.paths()) host.put(path, machine.host.text(path) ?? "");
  for (const [name, program] of machine.host.programs) if (name !== "k0s") host.programs.set(name, program);
  installRestoreTools(host);
  await attachSurvivingDisk(Object.assign(machine, { host, state }), files);
  const createServices = () => createFakeBootstrapServices(machine);
  let isRunning = false;
  async function boot(): Promise<void> {
    const bootstrap = createServices();
    const clock = { ...host.clock, sleep: (ms: number) => Bun.sleep(5).then(() => host.clock.sleep(ms)) };
    await runBootstrap({ ...bootstrap, host: { ...bootstrap.host, clock } });
    // No pods run here, so the workload counts as running at once.
    const restored = state.baseline.get() && readRestoreRecord(state.meta);
    if (restored?.workload)
      writeRestoreRecord(state.meta, { ...restored, workload: { ...restored.workload, state: "finished" } });
    isRunning = false;
  }
  const stage = async () => readFakeBootstrapStatus(machine)?.state ?? (isRunning ? "running" : "idle");
  Object.assign(services.bootstrap, {
    state: stage,
    settled: stage,
    read: async () => readFakeBootstrapStatus(machine),
    async startUnlessRunning() {
      if (isRunning) return ok(undefined);
      isRunning = true;
      host.drop("/run/corium/bootstrap.json");
      return ok(void boot());
    },
  });
  const recent = services.status.recent.bind(services.status);
  Object.assign(services.status, { recent: () => (services.status.invalidate(), recent()) });
  Object.assign(services, {
    planFirstBoot: createFirstBootPlanner(createServices()),
    restore: createTestRestoreService(host, state, { readInventory: createServices().readInventory }),
    kubeconfigs: fakeGrantStore({ records: [] }, () => KUBECONFIG),
  });
  // cctl's clock must not run ahead of the first boot.
  const sleep = site.operator.clock.sleep.bind(site.operator.clock);
  Object.assign(site.operator.clock, { sleep: (ms: number) => (isRunning ? Bun.sleep(5) : sleep(ms)) });
  site.write(["c1"], `all: { cluster: { name: shop }, ${K0S_ARRAY} }`, { c1: fields });
  return () => host.text(SQLITE_DATASTORE_PATH);
}

async function writeBackup(): Promise<string> {
  const recipient = (await site.cctl("backup key")).out.trim();
  const document = `role: single\ncluster: { name: shop }\nnode: { name: c1 }\n${K0S_ARRAY}\n`;
  const backup = await encryptSampleBackup(
    {
      ...SAMPLE_BACKUP_FACTS,
      hostname: "c1",
      cluster: { name: "shop", id: CLUSTER_ID },
      controllers: [{ name: "c1", isSelf: true }],
    },
    { ...SAMPLE_BACKUP_CONTENT, k0s: SAMPLE_K0S_ARCHIVE, database: serializeTestDatabase(), document },
    [recipient],
  );
  if (!backup.ok) throw new Error(backup.error.message);
  site.operator.put("/c1.age", backup.value.bytes);
  return recipient;
}

async function run(command: string, status: number): Promise<string> {
  const result = await site.cctl(command);
  expect(result.status, result.all).toBe(status);
  return result.all;
}

test.each([
  [`cluster apply -f cluster.yaml ${RESTORE}`, "c1:datastore=disk", "survivor"],
  [`cluster apply -f cluster.yaml ${RESTORE}`, "backup", "as in the backup"],
  ["restore 127.0.0.11 /c1.age", "disk", "survivor"],
])("%s stops, shows both sides, and continues with --prefer %s", async (line, choice, content) => {
  const readDatastore = await bootSurvivor(SURVIVING_SQLITE);
  await writeBackup();
  const command = line.replace("127.0.0.11", site.node("c1").address);
  const stopped = await run(`${command} --yes`, 1);
  expect(stopped).toContain("the first boot checks the reused disk at /var/lib/k0s");
  expect(stopped).not.toContain("data is kept");
  expect(stopped).toMatch(SIDES);
  expect(stopped).toContain("the first boot stopped before k0s started");
  expect(await run(`${command} --dry-run`, 1)).toMatch(SIDES);
  expect(readDatastore()).toBe("survivor");
  const continued = await run(`${command} --yes --prefer ${choice}`, 0);
  expect([readDatastore(), continued.includes("every change to the cluster's objects")]).toEqual([
    content,
    content !== "survivor",
  ]);
});

test("a plain apply starts the old cluster for its surviving workers", async () => {
  const readDatastore = await bootSurvivor(SURVIVING_SQLITE);
  const worker = await site.boot("w1", 21);
  const fields = { c1: { role: "controller+worker", document: { storage: { type: "sqlite" } } } };
  site.write(["c1", "w1"], `controllers: { ${K0S_ARRAY} }`, fields);
  worker.bootstrap(
    "role: worker\ncluster: { name: shop, endpoint: 10.0.0.50 }\nnode: { name: w1 }\njoin: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n",
  );
  worker.machine.unitTable.set("k0sworker.service", { ...activeFakeUnit });
  const cluster = `{ server: "https://10.0.0.50:6443", certificate-authority-data: ${btoa(SAMPLE_CLUSTER_CA)} }`;
  worker.machine.put(
    "/var/lib/k0s/kubelet.conf",
    `clusters: [{ cluster: ${cluster} }]\nusers: [{ user: { client-certificate: /k.pem, client-key: /k.pem } }]`,
  );
  expect(await run("cluster apply -f cluster.yaml --yes", 0)).toContain(
    "start the cluster whose datastore is on the reused disk of c1\n",
  );
  expect(readDatastore()).toBe("survivor");
  expect(site.operator.text("/home/ann/.corium/clusters/shop.json")).toContain(CLUSTER_ID);
});

test("a plain apply stops if the cluster may have a newer backup, and continues with --prefer", async () => {
  await site.cctl("pki init");
  const backup = { enabled: true, recipients: [await writeBackup()], path: "/var/corium/backups" };
  const readDatastore = await bootSurvivor(SURVIVING_SQLITE, { role: "single", document: { backup } });
  const sides = /--prefer c1:datastore=disk\n.*backup: any backup of the cluster, which may be newer/;
  for (const flag of ["--yes", "--dry-run"])
    expect(await run(`cluster apply -f cluster.yaml ${flag}`, 1)).toMatch(sides);
  await run("cluster apply -f cluster.yaml --yes --prefer disk", 0);
  expect([readDatastore(), site.operator.text("shop.kubeconfig")]).toEqual([
    "survivor",
    expect.stringContaining("kind: Config"),
  ]);
});

test("the plan of a plain apply leads to the surviving datastore, and does not call the cluster empty", async () => {
  await site.cctl("pki init");
  const s3 = { endpoint: "https://s3.test", bucket: "shop", accessKeyId: "id", secretAccessKey: "key" };
  await bootSurvivor(SURVIVING_SQLITE, {
    role: "single",
    document: { backup: { enabled: true, recipients: [await writeBackup()], s3 } },
  });
  const key = formatBackupFileName("c1", CLUSTER_ID, SAMPLE_BACKUP_FACTS.at);
  const openBucket = () => ({ list: async () => ok([{ key, sizeBytes: 6 }]) });
  Object.assign(site.node("c1").services, { repositories: { openBucket } });
  const plan = await run("cluster apply -f cluster.yaml --dry-run", 0);
  expect(plan).toContain("to continue on that datastore, add --prefer datastore=disk");
  expect(plan).not.toContain("EMPTY");
});
