/** Tests that `cctl cluster apply` waits for the workloads that a controller reports as not ready. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { toFailedCheck } from "../../api/checks/report.ts";
import type { UnreadyWorkload, WorkloadReport } from "../../k0s/workload/model.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const MANIFEST = `controllers: { manifests: [{ name: app, files: [{ name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}" }] }] }`;
const DB: UnreadyWorkload = {
  name: "shop/db",
  kind: "StatefulSet",
  origin: "document",
  message: "0 of 1 pods ready (Unschedulable)",
};
const DB_LINE = "workload shop/db: 0 of 1 pods ready (Unschedulable)";

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

/** Story nodes run no watches, so c1's status gets each of the reports in turn, and keeps the last. */
async function create(names: readonly string[], reports: WorkloadReport[], hasCheck = false): Promise<void> {
  for (const name of names) await site.boot(name, (name.startsWith("c") ? 10 : 20) + Number(name.slice(1)));
  site.write(names);
  expect((await site.apply("--yes")).status).toBe(0);
  const { status } = site.node("c1").services;
  const read = status.recent.bind(status);
  const failed = hasCheck ? [toFailedCheck({ code: "workload-down", subject: DB.name, cause: DB.message })] : [];
  const recent: typeof status.recent = async () => {
    const node = await read();
    const workloads = (reports.length > 1 ? reports.shift() : reports[0]) ?? { notReady: [] };
    return { ...node, workloads, health: { ...node.health, checks: [...node.health.checks, ...failed] } };
  };
  Object.assign(status, { recent });
  site.log.length = 0;
}

test("a workload that is down lets the run make its changes, and then fails it and the rerun", async () => {
  await create(["c1", "w1"], [{ notReady: [DB] }]);
  site.write(["c1", "w1"], MANIFEST);
  for (const wait of ["10m", "1m"]) {
    const { status, all } = await site.apply("--yes");
    expect([status, site.log]).toEqual([1, ["change c1"]]);
    expect(all).toContain(`waiting up to ${wait} for it to be healthy: ${DB_LINE}`);
    expect(all).toContain(`c1 is not healthy\n  c1: ${DB_LINE}`);
  }
});

test("the run waits for a report that is newer than its change, and for the workloads in it", async () => {
  const stale = { notReady: [], unknown: "not checked since the last change" };
  const reports = [...Array.from({ length: 5 }, () => stale), { notReady: [DB] }, { notReady: [] }];
  await create(["c1", "w1"], reports);
  expect(await site.apply("--yes")).toMatchObject({ status: 0, all: expect.stringContaining(DB_LINE) });
});

test.each([
  ["a drain", { isDrained: true }, "--yes", "a Node is cordoned"],
  ["a skipped machine", { downNodes: ["w2"] }, "--skip w2 --yes", "w2 is not part of this run"],
] as const)("a workload that is down because of %s is only a warning", async (_, fields, flags, excuse) => {
  await create(["c1", "w1", "w2"], [{ notReady: [{ ...DB, ...fields }] }], true);
  const warning = `c1: warning: ${DB_LINE}; not waited for, because ${excuse}`;
  expect(await site.apply(flags)).toMatchObject({ status: 0, all: expect.stringContaining(warning) });
});

test("the run does not wait for a workload that only the label includes", async () => {
  await create(["c1", "w1"], [{ notReady: [{ ...DB, origin: "label" }] }]);
  expect((await site.apply("--yes")).status).toBe(0);
});
