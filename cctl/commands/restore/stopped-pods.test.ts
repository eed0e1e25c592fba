/** Tests `cctl volume restore --stop-pods` against machines that exist only in memory. */
import { expect, setDefaultTimeout, test } from "bun:test";
import type { OpenNodeConnection } from "../../../lib/client/connection.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { type CctlRunOptions, runCctl } from "../../../test/support/run-cctl.ts";

setDefaultTimeout(120_000);

const [STOP, RESTORE, START] = ["POST /v1/pods/stop", "POST /v1/volume-restore", "POST /v1/pods/start"];
const [PLAN_STOP, PLAN_RESTORE] = [`${STOP}?dryRun=true`, `${RESTORE}?dryRun=true`];
const DB = "StatefulSet shop/db";
const SNAPSHOT = { id: "5c1f09ab77", at: "2026-01-01T00:00:00Z", sizeBytes: 1 };
const ITEM = { name: "shop/data", path: "/v/pvc-1_shop_data", action: "overwrite", snapshot: SNAPSHOT };
const COPY = "POST /v1/volume-backup";
const BACKUP = { schedule: "daily", makesSafetyCopies: true, volumes: [], isRunning: false };
const COPIED = { id: "task1", volumes: [{ path: ITEM.path, good: { snapshot: "5afe0c0b77" } }] };
const COMMAND = "cctl volume restore w1 shop/data --snapshot 5c1f09ab --stop-pods";
const IN_USE = { status: 409, reason: "in-use", error: "shop/data is in use by container a\n  hint: --stop-pods" };
const API_DOWN = { status: 503, reason: "kubernetes", error: "connection refused" };
const MACHINES = [
  { name: "w1", role: "worker", clusterID: "ours" },
  { name: "x1", role: "controller", clusterID: "theirs" },
  { name: "c1", role: "controller", clusterID: "ours" },
  { name: "c2", role: "controller", clusterID: "ours" },
];

/** The responses to each request, in turn; the last one repeats. A key may start with the name of one machine. */
type Responses = Record<string, (Record<string, unknown> | "unreachable")[]>;

const operation = (id: string, phase: string, kind = "volume-restore") => ({ id, kind, phase, steps: [] });
const fingerprintOf = (number: number): string => `SHA256:${String(number).repeat(42)}A`;

async function restore(overrides: Responses = {}, flags = ["--yes"], options: CctlRunOptions = {}) {
  const responses: Responses = {
    [PLAN_RESTORE]: [{ locked: [], items: [ITEM], warnings: [] }],
    [PLAN_STOP]: [{ workloads: [DB], pods: ["shop/db-0"] }],
    [STOP]: [{ workloads: [DB], pods: [] }],
    [COPY]: [{ id: COPIED.id }],
    "GET /v1/volume-backup": [{ ...BACKUP, lastCopy: COPIED }],
    [RESTORE]: [{ operation: "op1" }],
    [START]: [{ workloads: [DB] }],
    "GET /v1/operations": [{ operations: [] }],
    "GET /v1/operations/op1": [operation("op1", "succeeded")],
    ...overrides,
  };
  /** The requests that change something or follow an operation. */
  const log: string[] = [];
  const bodies = new Map<string, unknown>();
  const openConnection: OpenNodeConnection = async ({ address }) => {
    const number = Number(address.host.split(".")[3]);
    const machine = MACHINES[number - 1];
    return ok({
      fingerprint: fingerprintOf(number),
      certificate: new Uint8Array(),
      isLocked: false,
      close: () => undefined,
      async call({ method, path, body, onLine }) {
        const request = `${method} ${path.replace(/\?follow.*/, "")}`;
        if (typeof body === "string") bodies.set(request, JSON.parse(body));
        if (onLine !== undefined || [STOP, COPY, RESTORE, START].includes(request))
          log.push(`${machine?.name} ${request}`);
        const queue: Responses[string] = responses[`${machine?.name} ${request}`] ??
          responses[request] ?? [{ ...machine }];
        const response = (queue.length > 1 ? queue.shift() : queue[0]) ?? {};
        if (response === "unreachable") return fail("unreachable", "did not respond");
        onLine?.(JSON.stringify(response));
        return ok({ status: Number(response["status"] ?? 200), headers: new Map(), body: JSON.stringify(response) });
      },
    });
  };
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const pins = MACHINES.map(
    ({ name }, at) => `  192.0.2.${at + 1}:7443: { fingerprint: "${fingerprintOf(at + 1)}", name: ${name} }\n`,
  );
  host.put("/home/ann/.corium/config.yaml", `nodes:\n${pins.join("")}`);
  const argv = ["volume", "restore", "w1", "shop/data", "--stop-pods", ...flags];
  return { ...(await runCctl(host, argv, { ...options, openConnection })), log, bodies };
}

test("stops through a controller of the worker's cluster, waits for the pods and the unmount, and starts", async () => {
  const [running, ended] = [["shop/db-0"], []].map((pods) => ({ workloads: [DB], pods }));
  const { status, out, log, bodies } = await restore({
    [`c1 ${PLAN_STOP}`]: [API_DOWN],
    [STOP]: [{ ...ended }, { ...running }, { ...ended }],
    [RESTORE]: [IN_USE, { operation: "op1" }],
    [START]: [API_DOWN, { workloads: [DB] }],
  });
  expect([status, log]).toEqual([
    0,
    [
      ...Array.from({ length: 4 }, () => `c2 ${STOP}`),
      `w1 ${COPY}`,
      `w1 ${RESTORE}`,
      `w1 ${RESTORE}`,
      "w1 GET /v1/operations/op1",
      `c2 ${START}`,
      `c2 ${START}`,
    ],
  ]);
  expect(out).toMatch(/stopped during the restore:\n {4}- StatefulSet shop\/db\nstopped Stateful[^]*started Stateful/);
  expect(bodies.get(STOP)).toEqual({ holder: "volume restore shop/data", command: COMMAND, claims: ["shop/data"] });
  expect(bodies.get(RESTORE)).toMatchObject({ target: ITEM.path, snapshot: SNAPSHOT.id, overwrite: true });
  expect(bodies.get(COPY)).toEqual({ task: "copy", copy: { paths: [ITEM.path], held: [SNAPSHOT.id], isSafety: true } });
});

test("replaces no data if its safety copy fails, unless --no-backup skips that", async () => {
  const failing = { "GET /v1/volume-backup": [{ ...BACKUP, lastCopy: { ...COPIED, problem: "the bucket is full" } }] };
  const { err, log } = await restore(failing);
  expect(err).toMatch(/nothing was erased[^]*the bucket is full[^]*--no-backup/);
  expect(log.slice(-2)).toEqual([`w1 ${COPY}`, `c1 ${START}`]);
  const forced = await restore(failing, ["--yes", "--no-backup"]);
  expect([forced.status, forced.bodies.has(COPY)]).toEqual([0, false]);
  expect(forced.bodies.get(STOP)).toMatchObject({ command: `${COMMAND} --no-backup` });
});

test.each(["disk", "0badc0de", "shop/data=disk", "shop/other=backup"])(
  "refuses --prefer %s, which the plan would ignore",
  async (value) => {
    const { status, err, log } = await restore({}, ["--yes", "--prefer", value]);
    expect([status, log, err]).toEqual([2, [], expect.stringContaining("has no such choice")]);
  },
);

test.each(["backup", "5c1f09ab", "shop/data=5c1f09ab"])("accepts --prefer %s, which the plan follows", async (value) =>
  expect((await restore({}, ["--dry-run", "--prefer", value])).status).toBe(0),
);

test("a dry run lists the workloads, and a missing volume's restore asks and overwrites nothing", async () => {
  const planned = await restore({}, ["--dry-run", "--output", "json"]);
  expect([JSON.parse(planned.out), planned.log]).toMatchObject([{ items: [ITEM], workloads: [DB] }, []]);
  const missing = { [PLAN_RESTORE]: [{ locked: [], items: [{ ...ITEM, action: "restore" }], warnings: [] }] };
  expect(await restore(missing, [], { answers: ["n"] })).toMatchObject({ status: 1, log: [] });
  expect((await restore(missing)).bodies.get(RESTORE)).toMatchObject({ overwrite: false });
});

test.each<[string, Responses]>([
  ["op1 failed", { "GET /v1/operations/op1": [operation("op1", "failed")] }],
  ["in use by container a, 3 min after the claim's pods have ended", { [RESTORE]: [IN_USE] }],
  ["timed out after 10 min waiting for the pods to end", { [STOP]: [{ workloads: [DB], pods: ["shop/db-0"] }] }],
])("starts the pods again after a failure: %s", async (message, responses) => {
  const { status, err, log } = await restore(responses);
  expect([status, err, log.at(-1)]).toEqual([1, expect.stringContaining(message), `c1 ${START}`]);
});

test("names the command that continues if the pods stay stopped, and that waits for the earlier restore", async () => {
  const lost = await restore({ [RESTORE]: ["unreachable"] });
  expect([lost.err, lost.log.at(-1)]).toEqual([expect.stringContaining(COMMAND), `w1 ${RESTORE}`]);
  expect((await restore({ [START]: [API_DOWN] })).err).toMatch(
    /restored the volume, but failed to start[^]*--stop-pods/,
  );
  const again = await restore({
    "GET /v1/operations": [
      ...Array.from({ length: 2 }, () => ({ operations: [operation("op0", "running")] })),
      { operations: [] },
    ],
    "GET /v1/operations/op0": [operation("op0", "failed")],
  });
  expect([again.status, again.log.slice(2, 5)]).toEqual([
    0,
    ["w1 GET /v1/operations/op0", `w1 ${COPY}`, `w1 ${RESTORE}`],
  ]);
});

test.each<[string, Responses]>([
  ["no known controller of its cluster responds", { "c1 GET /v1/node": ["unreachable"], "c2 GET /v1/node": [{}] }],
  [
    "nothing would start it",
    { [`c1 ${PLAN_STOP}`]: [{ ...IN_USE, reason: "pod-unmanaged", error: "nothing would start it" }] },
  ],
  ["w1 is busy with apply op0", { "GET /v1/operations": [{ operations: [operation("op0", "running", "apply")] }] }],
  ["is a named directory", { [PLAN_RESTORE]: [{ locked: [], items: [{ ...ITEM, name: "/srv" }], warnings: [] }] }],
])("changes nothing if %s", async (message, responses) => {
  expect(await restore(responses)).toMatchObject({ err: expect.stringContaining(message), log: [] });
});
