/**
 * Tests that cached responses never show the state from before a change. A second database connection simulates another
 * process.
 */
import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { realRandom } from "../../lib/host/random.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import { openState, type NodeStateStore } from "../../state/open.ts";
import { createWriteBufferedState } from "../node/buffered-state.ts";
import { STATUS_CACHE_MAX_AGE_MS } from "../status/snapshot-cache.ts";
import { type FakeApiCallOptions, fakeApi, operatorCaller } from "../../test/support/fake-api.ts";
import {
  markBootstrapped,
  createStatusTestHost,
  emptyStatusCollectors,
  createTestStatusService,
} from "../../test/support/status-fixture.ts";
import { createAuthenticator, localAdminIdentity } from "./caller.ts";
import { readSmallFileSync } from "./listener.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-remembered-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function twoConnections(): readonly [ours: NodeStateStore, theirs: NodeStateStore] {
  const paths = nodePaths(mkdtempSync(join(directory, "state-")));
  const open = (): NodeStateStore => {
    const opened = openState(paths);
    if (!opened.ok) throw new Error(opened.error.message);
    return opened.value;
  };
  return [open(), open()];
}

const throwsSqliteError = (code: string) => (): never => {
  throw Object.assign(new Error("the disk fails"), { code });
};

const host = createStatusTestHost();
const now = { nowMs: host.clock.nowMs(), random: realRandom };
const [ca, other] = [
  await createOperatorCa({ commonName: "ops", ...now }),
  await createOperatorCa({ commonName: "b", ...now }),
];
const alice = new X509Certificate(
  (await issueClientCertificate({ authority: ca, name: "alice", role: "admin", ...now })).certificate,
);
const claimOf = ({ certificate }: typeof ca) =>
  ({ operatorCA: certificate, fingerprint: "x", atMs: 1, by: "enroll" }) as const;

test.each<[string, (state: NodeStateStore) => void, object]>([
  ["a revocation", (state) => state.claim.revoke("CN=ops", alice.serialNumber, 1), { error: { code: "revoked" } }],
  ["a new CA", (state) => state.claim.replace(claimOf(other)), { error: { code: "wrong-ca" } }],
  ["a re-keying or a reset", (state) => state.claim.forget(), { kind: "unclaimed" }],
  [
    "a later time",
    (state) => state.meta.raiseTimeFloor(Date.parse(alice.validTo)),
    { error: { code: "certificate-expired" } },
  ],
])("%s takes effect on the next request, whichever process wrote it", async (_, write, verdict) => {
  for (const writer of [0, 1] as const) {
    const states = twoConnections();
    states[0].claim.record(claimOf(ca));
    const authenticate = createAuthenticator(states[0], host.clock);
    const connection = { certificate: alice.raw, address: "" };
    expect([authenticate(connection).kind, authenticate(connection).kind]).toEqual(["operator", "operator"]);
    write(states[writer]);
    // As in the listener, the next request is read in another round of the event loop.
    await new Promise(setImmediate);
    expect(authenticate(connection)).toMatchObject(verdict);
  }
});

test("does not reuse a cached authentication once the database is unreadable", () => {
  const state = { ...twoConnections()[0] };
  state.claim.record(claimOf(ca));
  const authenticate = createAuthenticator(state, host.clock);
  const connection = { certificate: alice.raw, address: "" };
  expect(authenticate(connection).kind).toBe("operator");
  state.revision = throwsSqliteError("SQLITE_IOERR");
  expect(authenticate(connection)).toMatchObject({ kind: "undecided", error: { code: "state" } });
});

test("does not cache a claim whose transaction was rolled back", () => {
  const [state] = twoConnections();
  const authenticate = createAuthenticator(state, host.clock);
  const connection = { certificate: alice.raw, address: "" };
  const claimAndFail = (): never => {
    state.claim.record(claimOf(ca));
    throw new Error(authenticate(connection).kind);
  };
  expect(() => state.transaction(claimAndFail)).toThrow("operator");
  expect(authenticate(connection).kind).toBe("unclaimed");
});

async function node(state: NodeStateStore) {
  let collections = 0;
  const own = createStatusTestHost();
  const hardware = async () => ({ cores: (collections += 1) });
  const status = createTestStatusService(state, { host: own, collectors: { ...emptyStatusCollectors, hardware } });
  const api = await fakeApi({ state, status: { ...status, disks: async () => ok([]) } });
  const get = (path: string, more: FakeApiCallOptions = {}) =>
    api.call("GET", path, { as: operatorCaller("readonly"), ...more });
  /** Returns the sequence number of the status collection that produced the response. */
  const look = async (more?: FakeApiCallOptions) =>
    ((await get("/v1/node", more)).json["machine"] as { cores: number }).cores;
  return { api, get, look, clock: own.clock };
}

const begin = (state: NodeStateStore): string => {
  const started = state.operations.begin({ kind: "drain", requester: { kind: "local" }, version: "1", atMs: 1 });
  if (!started.ok) throw new Error("busy");
  return started.value.id;
};

test("caches the status for a second, except for local callers and no-cache requests", async () => {
  const { look, clock } = await node(twoConnections()[0]);
  expect([await look(), await look()]).toEqual([1, 1]);
  await clock.sleep(STATUS_CACHE_MAX_AGE_MS);
  expect([await look(), await look()]).toEqual([2, 2]);
  expect(await look({ as: localAdminIdentity("local") })).toBe(3);
  expect(await look({ headers: { "cache-control": "No-Cache" } })).toBe(4);
});

test("status, health and config immediately show what another process has recorded", async () => {
  const [ours, theirs] = twoConnections();
  const { get } = await node(ours);
  const seen = async () => [
    (await get("/v1/health")).json["role"],
    (await get("/v1/node")).json["role"],
    (await get("/v1/config", { as: operatorCaller("admin") })).json["document"],
  ];
  expect(await seen()).toEqual([undefined, undefined, undefined]);
  for (const role of ["single", "controller"]) {
    markBootstrapped(theirs, `role: ${role}\n`);
    expect(await seen()).toEqual([role, role, `role: ${role}\n`]);
  }
  const operation = async () => (await get("/v1/node")).json["operation"];
  await operation();
  const id = begin(theirs);
  expect(await operation()).toEqual({ id, kind: "drain" });
  theirs.operations.step(id, { id: "drain:evict", title: "evicting", state: "running" }, 2);
  expect(await operation()).toMatchObject({ step: "evicting" });
  theirs.operations.end(id, { phase: "succeeded" }, 3);
  expect(await operation()).toBeUndefined();
});

test("invalidates the cached status when an operation ends, even if a full disk prevents recording it", async () => {
  const [ours] = twoConnections();
  const full = { ...ours, operations: { ...ours.operations, end: throwsSqliteError("SQLITE_FULL") } };
  const state = createWriteBufferedState(full, { clock: { sleep: () => new Promise(() => {}) }, emit: () => {} });
  const { get } = await node(state);
  const id = begin(state);
  expect((await get("/v1/node")).json).toHaveProperty("operation");
  state.operations.end(id, { phase: "succeeded" }, 3);
  expect((await get("/v1/node")).json).not.toHaveProperty("operation");
});

test("invalidates the cached status on a changing request, even if nothing could be recorded", async () => {
  const [ours] = twoConnections();
  const diskFull = throwsSqliteError("SQLITE_FULL");
  const { api, look } = await node({ ...ours, audit: { ...ours.audit, add: diskFull, addRefusal: diskFull } });
  expect(await look()).toBe(1);
  expect((await api.call("POST", "/v1/services/k0scontroller/restart")).status).toBe(503);
  expect(await look()).toBe(2);
});

test("audits each admin's read of the document before responding, and refuses the read if auditing fails", async () => {
  const [ours, theirs] = twoConnections();
  markBootstrapped(ours);
  const audit = { ...ours.audit };
  const { get } = await node({ ...ours, audit });
  const read = (name: string) => get("/v1/config", { as: operatorCaller("admin", name) });
  const auditRowsAtResponse = async (name: string) => [(await read(name)).status, theirs.audit.last().length];
  expect((await Promise.all(["a", "b"].map(auditRowsAtResponse))).flat()).toEqual([200, 2, 200, 2]);
  expect((await get("/v1/config")).json["document"]).toBe("(redacted)");
  audit.add = throwsSqliteError("SQLITE_FULL");
  expect((await read("c")).status).toBe(503);
});

test("reads the current content of an access rule file, whether rewritten, replaced, removed or unreadable", () => {
  const path = join(directory, "reach");
  for (const text of ["allowFrom 192.0.2.1/32\n", "allowFrom 192.0.2.2/32\n"]) {
    writeFileSync(path, text);
    expect(readSmallFileSync(path)).toBe(text);
  }
  writeFileSync(`${path}.new`, "listen 192.0.2.3\n");
  renameSync(`${path}.new`, path);
  expect(readSmallFileSync(path)).toBe("listen 192.0.2.3\n");
  rmSync(path);
  expect([readSmallFileSync(path), readSmallFileSync(directory)]).toEqual(["", undefined]);
});
