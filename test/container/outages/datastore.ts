/** Test cases in which etcd reaches its quota. They need a real k0s, because the simulator enforces no quota. */
import { expect } from "bun:test";
import { deepMergeK0sConfig } from "../../../k0s/merge.ts";
import { runCctlOrThrow, startCctl } from "../cluster-file/run.ts";
import { CLUSTER_FILE, type SharedBlocks } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { expectWritableAndHealthy, listControllers } from "./clusters.ts";

export const SMALL_QUOTA_BYTES = 24 * 1024 ** 2;
const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;
const FILLER_BYTES = 900_000;
const BACKUP_FILE = "under-alarm.age";

const findFirstController = (site: LifeSite): string => listControllers(site)[0] ?? "";

/** Only edits the file. Call it before the cluster forms to save a restart of every controller. */
export function setEtcdQuota({ file }: LifeSite, quotaBytes: number): void {
  const spec = { storage: { etcd: { extraArgs: { "quota-backend-bytes": String(quotaBytes) } } } };
  file.blocks = deepMergeK0sConfig(file.blocks, { controllers: { k0s: { patch: { spec } } } }) as SharedBlocks;
}

/** Stores more ConfigMaps than the small quota has space for. */
function createFillers(site: LifeSite): Promise<string> {
  const metadata = { generateName: "filler-", namespace: "default", labels: { filler: "true" } };
  const filler = JSON.stringify({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata,
    data: { x: "x".repeat(FILLER_BYTES) },
  });
  const fillers = `${filler}\n`.repeat(Math.ceil(SMALL_QUOTA_BYTES / FILLER_BYTES));
  return site.node(findFirstController(site)).kubectl(["create", "-f", "-"], fillers);
}

const deleteFillers = (site: LifeSite): Promise<string> =>
  site
    .node(findFirstController(site))
    .kubectl(["delete", "configmaps", "-n", "default", "-l", "filler", "--wait=false"]);

/** Returns the arguments of the command that the status suggests. */
async function waitForAlarm(site: LifeSite): Promise<readonly string[]> {
  let command = "";
  for (const name of listControllers(site)) {
    command = await eventually(`${name} to report the alarm`, async () => {
      const { stdout } = await site.lab.operator.cctl(["status", name]);
      return /unhealthy.*\(alarm NOSPACE\).*?`cctl (cluster defrag [^`]+)`/.exec(stdout.replaceAll(/\s+/g, " "))?.[1];
    });
  }
  return [...command.split(" "), "--yes"];
}

async function fillEtcd(site: LifeSite): Promise<readonly string[]> {
  setEtcdQuota(site, SMALL_QUOTA_BYTES);
  await site.apply("--own-patch");
  await eventually("etcd to refuse a write", async () =>
    (await createFillers(site).catch(String)).includes("space exceeded"),
  );
  return waitForAlarm(site);
}

export async function expectSqliteSizeReported(site: LifeSite): Promise<void> {
  const [{ operator }, name] = [site.lab, findFirstController(site)];
  const datastore = await eventually("the datastore's size", async () => (await operator.status(name))?.datastore);
  expect([datastore.type, datastore.sizeBytes > 0]).toEqual(["sqlite", true]);
  const refused = await startCctl(operator, ["cluster", "defrag", name, "--yes"]).finished;
  expect(refused).toEqual({ exitCode: 1, output: expect.stringContaining("SQLite, which has no quota") });
}

/** Leaves the small quota in place, and a backup that was made under the alarm. */
export async function expectDefragFreesFullEtcd(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  const defrag = await fillEtcd(site);
  await deleteFillers(site);
  await runCctlOrThrow(operator, ["backup", findFirstController(site), "--file", BACKUP_FILE]);
  expect(await runCctlOrThrow(operator, defrag)).toContain("a test write succeeded");
  await expectWritableAndHealthy(site);
}

/** Leaves etcd with its default quota. */
export async function expectRaisedQuotaClearsAlarm(site: LifeSite): Promise<void> {
  await fillEtcd(site);
  setEtcdQuota(site, DEFAULT_QUOTA_BYTES);
  await site.apply("--own-patch");
  await deleteFillers(site);
  await expectWritableAndHealthy(site);
}

/** Starts from the default quota. etcd refuses the write that would exceed a quota, so this lowers it afterwards. */
export async function expectWayOnWhenLiveDataExceedsQuota(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  await createFillers(site);
  setEtcdQuota(site, SMALL_QUOTA_BYTES);
  site.writeFile(site.file.machines, site.file.blocks);
  const lowering = startCctl(operator, ["cluster", "apply", "-f", CLUSTER_FILE, "--own-patch", "--yes"]);
  // The command would wait ten minutes for the cluster to become healthy.
  await eventually(
    "the quota to be lowered",
    async () => lowering.process.exitCode !== null || lowering.output().includes("NOSPACE"),
  );
  lowering.process.kill();
  const { exitCode, output } = await startCctl(operator, await waitForAlarm(site)).finished;
  expect([exitCode, output]).toEqual([1, expect.stringContaining("etcd still refuses writes")]);
  setEtcdQuota(site, Number(/quota-backend-bytes to "(\d+)"/.exec(output)?.[1]));
  await site.apply("--own-patch");
  await expectWritableAndHealthy(site);
  await deleteFillers(site);
  await runCctlOrThrow(operator, ["cluster", "defrag", "-f", CLUSTER_FILE, "--yes"]);
}

/** Restores the backup of `expectDefragFreesFullEtcd`. It destroys all controllers but the first. */
export async function expectRestoreLeavesNoAlarm(site: LifeSite): Promise<void> {
  const { operator } = site.lab;
  const [first = "", ...others] = listControllers(site);
  for (const name of others) await site.lab.destroy(site.node(name));
  site.file.machines = site.file.machines.filter(({ name }) => !others.includes(name));
  const command = ["restore", first, BACKUP_FILE, "--powered-off", others.join(","), "--yes"];
  expect(await runCctlOrThrow(operator, command)).toContain("finished");
  await site.node(first).kubectl(["create", "configmap", crypto.randomUUID(), "-n", "default"]);
  expect(await operator.must(["events", first])).toContain("cleared the restored etcd's alarm NOSPACE");
  await expectWritableAndHealthy(site);
}
