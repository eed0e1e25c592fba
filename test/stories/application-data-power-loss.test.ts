/** Interrupts the copy before a change, and the rollback of data, at every request. The nodes are in-memory models. */
import { expect, test } from "bun:test";
import type { ApplicationChange } from "../../api/application-changes.ts";
import type { VolumeCopyOutcome } from "../../api/volume-backup.ts";
import { executeCopies } from "../../cctl/applications/copy.ts";
import { discoverApplications } from "../../cctl/applications/discover.ts";
import { planApplicationPhases } from "../../cctl/applications/phases.ts";
import { checkRollback, executeRestores, executeStarts } from "../../cctl/applications/roll-back.ts";
import type { CctlContext } from "../../cctl/cli/context.ts";
import type { LiveNode } from "../../cctl/engine/model.ts";
import { createRun } from "../../cctl/engine/run.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { makeDocument } from "../support/document-fixture.ts";
import { fakeHost } from "../support/fake-host.ts";

const VOLUMES = [
  { name: "shop/db", node: "w1", path: "/v/db" },
  { name: "shop/uploads", node: "c1", path: "/v/uploads" },
];
const volumeData = { mode: "all", readKey: async () => fail("usage", "no key is needed") } as const;

const documentOf = (version: string) =>
  makeDocument({
    role: "single",
    volumes: { path: "/v" },
    addons: [{ name: "shop", namespace: "shop", chart: "oci://r.example/shop", version }],
  });

interface Body {
  readonly changes: ApplicationChange[];
  readonly copy: { readonly paths: string[]; readonly held: string[] };
  readonly only?: unknown;
  readonly target: string;
  readonly snapshot: string;
}

function createSite() {
  const site = {
    version: "2.0.0",
    data: { "/v/db": "rows", "/v/uploads": "files" } as Record<string, string>,
    snapshots: new Map<string, string>(),
    changes: [] as ApplicationChange[],
    pods: "running",
    /** The number of requests after which nothing responds. The last one takes effect, but its response is lost. */
    requestsLeft: Infinity,
    isBucketDown: false,
    isHelmFailing: false,
  };
  const lastCopies = new Map<string, VolumeCopyOutcome>();

  function copy(node: string, { paths, held }: Body["copy"]): object {
    // Retention may delete whatever the request does not hold.
    for (const id of site.snapshots.keys()) if (id.startsWith(node) && !held.includes(id)) site.snapshots.delete(id);
    const [id, at] = [crypto.randomUUID(), "2026-01-01T00:00:00Z"];
    const volumes = paths.map((path) => {
      const snapshot = `${node}${crypto.randomUUID()}`;
      site.snapshots.set(snapshot, site.data[path] ?? "");
      return { name: "", path, good: { snapshot, at, sizeBytes: 1, consistency: "paused" } } as const;
    });
    lastCopies.set(node, site.isBucketDown ? { id, at, volumes: [], problem: "bucket is down" } : { id, at, volumes });
    return { id };
  }

  function restore({ target, snapshot }: Body): object {
    expect([site.pods, site.snapshots.has(snapshot)]).toEqual(["stopped", true]);
    site.data[target] = site.snapshots.get(snapshot) ?? "";
    return { operation: "1" };
  }

  function start({ only }: Body): object {
    // A database writes as soon as it starts, so a second restore would lose something.
    if (site.pods === "stopped" && site.data["/v/db"] === "rows") site.data["/v/db"] += `, new rows`;
    if (site.pods !== "running") site.pods = only === undefined ? "running" : "some";
    return { workloads: [] };
  }

  const routes: Record<string, (node: string, body: Body) => unknown> = {
    "GET /v1/application-changes": () => ({ applications: [{ name: "shop", changes: site.changes }] }),
    "PUT /v1/application-changes/shop": (_, { changes }) => (site.changes = changes),
    "GET /v1/applications/shop": () => ({ volumes: VOLUMES, otherClaims: [], workloads: [] }),
    "GET /v1/volume-backup": (node) => ({ isRunning: false, lastCopy: lastCopies.get(node) }),
    "POST /v1/volume-backup": (node, body) => copy(node, body.copy),
    "POST /v1/pods/stop?dryRun=true": () => ({ workloads: [] }),
    "POST /v1/pods/stop": () => {
      site.pods = "stopped";
      return { workloads: [], pods: [] };
    },
    "POST /v1/pods/start": (_, body) => start(body),
    "GET /v1/operations": () => ({ operations: [] }),
    "POST /v1/volume-restore?dryRun=true": () => ({ locked: [] }),
    "POST /v1/volume-restore": (_, body) => restore(body),
  };

  function request<T>(work: () => T) {
    site.requestsLeft -= 1;
    const json = site.requestsLeft >= -1 ? work() : undefined;
    return site.requestsLeft >= 0 ? ok({ json }) : fail("unreachable", "no power");
  }

  const nodes = ["c1", "w1"].map((label) => {
    const call = (method: string) => async (path: string, body: Body) =>
      request(() => routes[`${method} ${path}`]?.(label, body));
    const stream = async (_: string, onLine: (line: string) => void) =>
      ok(onLine(JSON.stringify({ id: "1", kind: "volume-restore", phase: "succeeded", steps: [] })));
    const client = { label, name: label, get: call("GET"), post: call("POST"), putJson: call("PUT"), stream };
    const status = { bootstrapped: true, role: "single", volumeBackup: { schedule: "daily", volumes: VOLUMES } };
    return { label, client, status } as unknown as LiveNode;
  });

  /** Runs the phases in the order of `cluster apply`, and returns "ok" or the error. */
  async function apply(version: string, rollBack: readonly string[] = []): Promise<string> {
    const io = { err() {}, signal: new AbortController().signal };
    const context = { io, clock: fakeHost().clock, notify() {} } as unknown as CctlContext;
    const run = createRun(context, nodes.slice(0, 1));
    const fields = version === site.version ? [] : [{ path: "addons[shop].version", class: "safe" } as const];
    const found = await discoverApplications(context, {
      controllers: run.controllers,
      current: documentOf(site.version),
      next: documentOf(version),
      answers: [{ fields }],
      documents: [],
      skipsBackup: false,
      rollBack: new Set(rollBack),
      findMachine: (name) => nodes.find(({ label }) => label === name),
    });
    const plans = await Promise.all(found.map((plan) => checkRollback(run, plan, { command: "", volumeData })));
    const [problem] = plans.flatMap(({ problems }) => problems);
    if (problem !== undefined) return formatError(problem);
    const phases = planApplicationPhases(plans, run.controllers, "");
    const change = () => {
      if (version === "3.0.0" && site.version !== version) site.data = { "/v/db": "damaged", "/v/uploads": "newer" };
      site.version = version;
    };
    for (const step of [
      () => phases.copy.nodes.length > 0 && executeCopies(run, phases.copy),
      () => phases.restore.nodes.length > 0 && executeRestores(run, phases.restore),
      () => request(change),
      () => site.isHelmFailing && fail("chart-failed", "a hook has failed"),
      () => phases.start.nodes.length > 0 && executeStarts(run, phases.start),
    ]) {
      const result = await step();
      if (result !== false && !result.ok) return formatError(result.error);
    }
    return "ok";
  }

  const readCopies = (change: ApplicationChange | undefined) =>
    change?.copies.map(({ snapshot = "" }) => site.snapshots.get(snapshot));

  return Object.assign(site, { apply, readCopies });
}

/** Runs `check` with a power loss after 0, 1, 2… requests, until it reports that the power stayed on. */
async function sweep(check: (requests: number) => Promise<boolean>): Promise<number> {
  let requests = 0;
  while (await check(requests)) requests += 1;
  return requests;
}

test("an interrupted upgrade never changes the data before its copies are recorded", async () => {
  const count = await sweep(async (requests) => {
    const site = Object.assign(createSite(), { requestsLeft: requests });
    await site.apply("3.0.0");
    const wasInterrupted = site.requestsLeft < 0;
    site.requestsLeft = Infinity;
    expect(await site.apply("3.0.0")).toBe("ok");
    expect(site.readCopies(site.changes[0])).toEqual(["rows", "files"]);
    return wasInterrupted;
  });
  expect(count).toBeGreaterThan(8);
});

test("an interrupted rollback continues, restores once, and keeps a copy of the data that it replaces", async () => {
  const count = await sweep(async (requests) => {
    const site = createSite();
    await site.apply("3.0.0");
    site.requestsLeft = requests;
    await site.apply("2.0.0", ["shop"]);
    const wasInterrupted = site.requestsLeft < 0;
    if (site.data["/v/db"] === "rows, new rows") site.data["/v/db"] += ", more";
    const rows = site.data["/v/db"]?.endsWith("more") === true ? "rows, new rows, more" : "rows, new rows";
    site.requestsLeft = Infinity;
    expect(await site.apply("2.0.0", ["shop"])).toBe("ok");
    expect(site).toMatchObject({ version: "2.0.0", pods: "running", data: { "/v/db": rows, "/v/uploads": "files" } });
    expect(site.changes.map((change) => site.readCopies(change))).toEqual([
      ["damaged", "newer"],
      ["rows", "files"],
    ]);
    return wasInterrupted;
  });
  expect(count).toBeGreaterThan(25);
});

test("a failed copy changes nothing, and a rollback then starts the pods again", async () => {
  const site = Object.assign(createSite(), { isBucketDown: true });
  expect(await site.apply("3.0.0")).toMatch(/bucket is down[^]*pass --no-backup/);
  expect(site).toMatchObject({ version: "2.0.0", changes: [] });
  site.isBucketDown = false;
  await site.apply("3.0.0");
  site.isBucketDown = true;
  expect(await site.apply("2.0.0", ["shop"])).toContain("no data was restored");
  expect(site).toMatchObject({ version: "3.0.0", pods: "running", data: { "/v/db": "damaged" }, changes: [{}] });
});

test("the next apply starts the pods of a rollback whose chart has failed", async () => {
  const site = createSite();
  await site.apply("3.0.0");
  site.isHelmFailing = true;
  expect([await site.apply("2.0.0", ["shop"]), site.pods]).toEqual(["a hook has failed", "some"]);
  site.isHelmFailing = false;
  expect([await site.apply("2.0.1"), site.pods]).toEqual(["ok", "running"]);
  expect(site.changes.map(({ rollback }) => rollback?.stage)).toEqual([undefined, "finished", undefined]);
});
