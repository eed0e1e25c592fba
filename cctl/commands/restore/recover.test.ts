/** Tests `cctl cluster recover` against machines that exist only in memory. */
import { expect, test } from "bun:test";
import { formatBackupFileName } from "../../../lib/archive/names.ts";
import { streamFromChunks } from "../../../lib/archive/stream.ts";
import type { OpenNodeConnection } from "../../../lib/client/connection.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { type CctlRunOptions, runCctl } from "../../../test/support/run-cctl.ts";
import {
  encryptSampleBackup,
  generateBackupKeyPair,
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
} from "../../../test/support/sample-backup.ts";

/** Maps each request to the body of its response, or to an error status. */
type Routes = Record<string, object | number>;
interface Machine {
  readonly routes: Routes;
  readonly fingerprint?: string;
  readonly isLocked?: boolean;
}

const { key, recipient } = await generateBackupKeyPair();
const BACKUP = formatBackupFileName("n1", SAMPLE_BACKUP_FACTS.cluster.id, SAMPLE_BACKUP_FACTS.at);
const QUORUM = "GET /v1/restore/quorum";
const CONFIRMED = ["--powered-off", "n2,n3", "--yes"];

const fingerprintOf = (number: number): string => `SHA256:${String(number).repeat(42)}A`;
const member = (number: number, isUp = number === 1) => ({
  name: `n${number}`,
  address: `192.0.2.${number}`,
  isSelf: number === 1,
  isUp,
});
const controller = (hostname: string, hasQuorum: boolean, status: object = {}): Machine => ({
  routes: {
    "GET /v1/node": { hostname, role: "controller", cluster: "shop", clusterID: "ours", ...status },
    "GET /v1/upgrade/cluster": hasQuorum ? {} : 503,
  },
});

async function encryptBackup(withoutQuorum: boolean): Promise<Uint8Array> {
  const sealed = await encryptSampleBackup({ ...SAMPLE_BACKUP_FACTS, withoutQuorum }, SAMPLE_BACKUP_CONTENT, [
    recipient,
  ]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  return sealed.value.bytes;
}

/** n1 has lost n2 and n3. The store knows n1, n2 and n4. */
async function createSite(overrides: Routes = {}, others: Record<number, Machine> = {}) {
  const routes: Routes = {
    ...controller("n1", false).routes,
    [QUORUM]: { hasQuorum: false, members: [member(1), member(2), member(3)] },
    "POST /v1/backup": { operation: "op1", name: BACKUP },
    [`GET /v1/backup/${BACKUP}`]: await encryptBackup(true),
    "POST /v1/restore": { operation: "op2", former: [member(2)], isJoinable: true, workloadTimeoutSeconds: 600 },
    "GET /v1/operations/op1": { id: "op1", kind: "backup", phase: "succeeded", steps: [] },
    "GET /v1/operations/op2": { id: "op2", kind: "restore", phase: "succeeded", steps: [] },
    "GET /v1/restore": { state: "finished", missing: [], hints: [] },
    "GET /v1/kubeconfigs": { grants: [] },
    ...overrides,
  };
  const machines: Record<number, Machine> = { 1: { routes }, ...others };
  const writes: string[] = [];
  const openConnection: OpenNodeConnection = async ({ address }) => {
    const number = Number(address.host.split(".")[3]);
    const machine = machines[number];
    if (machine === undefined) return fail("unreachable", "did not respond");
    return ok({
      fingerprint: machine.fingerprint ?? fingerprintOf(number),
      certificate: new Uint8Array(),
      isLocked: machine.isLocked ?? false,
      close: () => undefined,
      async call({ method, path, onLine, onStream }) {
        const request = `${method} ${path.split("?")[0]}`;
        if (method !== "GET") writes.push(request);
        const body = machine.routes[request] ?? {};
        const empty = { status: 200, headers: new Map<string, string>(), body: "" };
        if (typeof body === "number") return ok({ ...empty, status: body });
        if (body instanceof Uint8Array) onStream?.(streamFromChunks(body));
        else if (onLine === undefined) return ok({ ...empty, body: JSON.stringify(body) });
        else onLine(JSON.stringify(body));
        return ok(empty);
      },
    });
  };
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const pins = [1, 2, 4].map((n) => `  192.0.2.${n}:7443:\n    fingerprint: ${fingerprintOf(n)}\n    name: n${n}\n`);
  host.put("/home/ann/.corium/config.yaml", `nodes:\n${pins.join("")}`);
  host.put("/home/ann/.corium/backups.key", key.reveal(), { mode: 0o600 });
  const recover = (flags: readonly string[], options: CctlRunOptions = {}) =>
    runCctl(host, ["cluster", "recover", "n1", "--backup-file", "/old.age", ...flags], { ...options, openConnection });
  return { host, machines, writes, recover };
}

test("keeps a copy of the old data, restores it, and warns that the last writes may be missing", async () => {
  const { host, writes, recover } = await createSite();
  const { status, out } = await recover(["--powered-off", "N2", "--powered-off", "n3"], { answers: ["y"] });
  expect([status, writes]).toEqual([0, ["POST /v1/backup", "PUT /v1/restore/backup", "POST /v1/restore"]]);
  expect(out).toMatch(/last writes may be missing[^]*old data as \/old.age\n[^]*cctl reset 192.0.2.2 [^]*finished: /);
  expect((await runCctl(host, ["backup", "check", "/old.age"])).out).toContain("etcd had no quorum");
});

test("lists the kubeconfigs that work, because a revocation may be among the missing writes", async () => {
  const grants = [{ id: "0a1b", user: "eve", role: "admin", issuedBy: "ann", state: "valid" }];
  const { err } = await (await createSite({ "GET /v1/kubeconfigs": { grants } })).recover(CONFIRMED);
  expect(err).toMatch(/brought back these kubeconfigs[^]*0a1b +eve/);
});

test("names the lost controllers' volumes and their pods, in the plan and at the end", async () => {
  const volumes = [1, 2].map((n) => ({ name: `shop/data-${n}`, path: "/v", node: `n${n}`, pods: [`shop/db-${n}`] }));
  const { recover } = await createSite({
    [QUORUM]: { hasQuorum: false, members: [member(1), member(2), member(3)], volumes },
    "GET /v1/restore": { state: "finished", missing: [], hints: [], stranded: ["Pod shop/db-2"] },
  });
  const { status, out } = await recover(CONFIRMED);
  expect(out).toContain("- shop/data-2: unknown whether it has a copy");
  expect(out).toContain("pods that stay Pending:\n    - shop/db-2, which uses claim shop/data-2\n");
  expect(out).toMatch(/finished: the workload is running, except .*: Pod shop\/db-2\n/);
  expect([status, out.includes("shop/data-1")]).toEqual([0, false]);
});

test.each([
  [{ action: "no-copy" }, "NO COPY from n2 was found"],
  [{ action: "restore", snapshot: { at: "2026-03-01T00:00:00Z" } }, "the last copy is from 2026-03-01T00:00:00Z"],
  [undefined, "unknown whether it has a copy"],
])("has the survivor look up the copy of a lost controller's volume: %j", async (item, text) => {
  const volumes = [{ name: "shop/db", path: "/v", node: "n2", pods: [] }];
  const { recover, writes } = await createSite({
    ...controller("n1", false, { volumeBackup: { schedule: "daily", volumes: [] } }).routes,
    [QUORUM]: { hasQuorum: false, members: [member(1), member(2), member(3)], volumes },
    "POST /v1/volume-restore/plan": item === undefined ? 409 : { locked: [], items: [{ path: "/v", ...item }] },
  });
  const { status, out } = await recover(["--dry-run"]);
  expect(out).toContain(`- shop/db: ${text}`);
  expect([status, writes]).toEqual([0, ["POST /v1/volume-restore/plan"]]);
});

test("warns if a survivor with volumes has no list of the others' volumes", async () => {
  const { recover } = await createSite(controller("n1", false, { volumeBackup: { volumes: [] } }).routes);
  expect((await recover(["--dry-run"])).out).toContain("has no list of the other controllers' volumes");
});

test("prints one JSON document", async () => {
  const { out } = await (await createSite()).recover([...CONFIRMED, "--output", "json"]);
  expect(JSON.parse(out)).toMatchObject({ status: "restored", hostname: "n1", file: "/old.age" });
});

test.each([
  ["--yes", 1, "`cctl cluster recover n1 --powered-off n2,n3`"],
  ["--yes --powered-off n2", 1, "not confirmed as powered off: n3 (192.0.2.3)"],
  ["--yes --powered-off n1,n2,n3", 2, 'expects the other controllers (n2, n3), got "n1"'],
  ["--powered-off n2,n3", 1, "confirmation is required"],
  ["--yes --powered-off n2,n3 --dry-run", 0, "must be powered off"],
  ["--yes --powered-off n2,n3 --timeout soon", 2, "--timeout expects a duration"],
])("changes nothing with %s", async (flags, status, text) => {
  const { writes, recover } = await createSite();
  expect(await recover(flags.split(" "))).toMatchObject({ status, all: expect.stringContaining(text) });
  expect(writes).toEqual([]);
});

const UNKNOWN = "cannot tell whether the machine at";
test.each<[string, Routes, Record<number, Machine>, string]>([
  [
    "the survivor has quorum",
    { [QUORUM]: { hasQuorum: true, members: [member(1), member(2), member(3)] } },
    {},
    "nothing to recover",
  ],
  ["the survivor is the only member", { [QUORUM]: { members: [member(1)] } }, {}, "already the only etcd member"],
  ["the survivor cannot list the members", { [QUORUM]: 409 }, {}, "status 409"],
  [
    "only the survivor reaches a member",
    { [QUORUM]: { members: [member(1), member(2), member(3, true)] } },
    {},
    "cctl shutdown 192.0.2.3",
  ],
  ["another member has quorum", {}, { 2: controller("n2", true) }, "n2 (192.0.2.2:7443) has quorum"],
  [
    "a member with an older release has quorum",
    {},
    { 2: controller("n2", true, { clusterID: undefined }) },
    "has quorum",
  ],
  [
    "a controller that the survivor never knew has quorum",
    {},
    { 4: controller("n4", true) },
    "n4 (192.0.2.4:7443) has quorum",
  ],
  ["another member runs without quorum", {}, { 2: controller("n2", false) }, "cctl shutdown n2"],
  ["a member gives no status", {}, { 2: { routes: { "GET /v1/node": 500 } } }, UNKNOWN],
  ["a member is locked", {}, { 2: { routes: {}, isLocked: true } }, "cctl luks unlock-system"],
  ["a member has another fingerprint", {}, { 2: { routes: {}, fingerprint: fingerprintOf(9) } }, UNKNOWN],
  ["a member responds that is not in the store", {}, { 3: controller("n3", true) }, "cctl trust 192.0.2.3"],
])("refuses if %s, whatever the operator has confirmed", async (_, routes, others, text) => {
  const { writes, recover } = await createSite(routes, others);
  expect(await recover(CONFIRMED)).toMatchObject({ status: 1, err: expect.stringContaining(text) });
  expect(writes).toEqual([]);
});

test.each([{ role: "worker" }, { role: undefined }, { clusterID: "theirs" }])(
  "is not stopped by a machine that is no controller of this cluster: %j",
  async (status) => {
    const { recover } = await createSite({}, { 2: controller("n2", true, status) });
    expect((await recover(CONFIRMED)).status).toBe(0);
  },
);

/** Makes the store know the machine 192.0.2.4 as n2 too, and records these machines as one cluster each. */
async function createSiteWithNamesake(others: Record<number, Machine>, clusters: readonly Record<string, number>[]) {
  const site = await createSite({}, others);
  const config = "/home/ann/.corium/config.yaml";
  site.host.put(config, site.host.text(config)?.replace("name: n4", "name: n2") ?? "");
  for (const [at, cluster] of clusters.entries()) {
    const machines = Object.entries(cluster).map(([name, number]) => [
      name,
      { fingerprint: fingerprintOf(number), wasInService: true },
    ]);
    site.host.put(
      `/home/ann/.corium/clusters/shop@${at + 2}.json`,
      JSON.stringify({ machines: Object.fromEntries(machines) }),
    );
  }
  return site;
}

const WITHOUT_ID = controller("n2", true, { clusterID: undefined });
const LOCKED = { routes: {}, isLocked: true };
const TWO_SITES = [{ n1: 1, n2: 2 }, { n2: 4 }];

test.each<[string, Machine]>([
  ["reports no cluster ID", WITHOUT_ID],
  ["is locked", LOCKED],
  ["gives no status", { routes: { "GET /v1/node": 500 } }],
  ["was reinstalled", { routes: {}, fingerprint: fingerprintOf(9) }],
])("is not stopped by another site's controller of the same name that %s", async (_, machine) => {
  const { recover } = await createSiteWithNamesake({ 4: machine }, TWO_SITES);
  expect((await recover(CONFIRMED)).status).toBe(0);
});

const ONLY_NAME = "may belong to another cluster";
test.each<[string, Record<number, Machine>, Record<string, number>[], string]>([
  ["reports this cluster's ID, whatever the records say", { 4: controller("n2", true) }, TWO_SITES, "has quorum"],
  ["is recorded with the survivor", { 4: WITHOUT_ID }, [{ n1: 1, n2: 4 }, { n2: 4 }], "has quorum"],
  ["is in no record", { 4: WITHOUT_ID }, [{ n1: 1 }], ONLY_NAME],
  ["is locked and in no record", { 4: LOCKED }, [], ONLY_NAME],
  ["has a record, but the survivor has none", { 4: WITHOUT_ID }, [{ n2: 4 }], ONLY_NAME],
  ["is at a member's address, whatever the records say", { 2: WITHOUT_ID }, [{ n1: 1 }, { n2: 2 }], ONLY_NAME],
])("refuses if a controller with a member's name %s", async (_, others, clusters, text) => {
  const { writes, recover } = await createSiteWithNamesake(others, clusters);
  const { status, err } = await recover(CONFIRMED);
  expect([status, writes, err]).toEqual([1, [], expect.stringContaining(text)]);
  expect(err.includes("--replace n1")).toBe(text === "has quorum");
});

test("refuses if a recorded member is locked, whatever its local name is", async () => {
  const { host, recover } = await createSiteWithNamesake({ 4: LOCKED }, [{ n1: 1, n3: 4 }]);
  await runCctl(host, ["rename", "192.0.2.4", "attic"]);
  expect(await recover(CONFIRMED)).toMatchObject({ status: 1, err: expect.stringContaining(UNKNOWN) });
});

test("goes by names if a record is unreadable, so that it neither blocks a recovery nor hides a member", async () => {
  const { host, machines, recover } = await createSiteWithNamesake({ 4: WITHOUT_ID }, TWO_SITES);
  host.put("/home/ann/.corium/clusters/depot.json", "{");
  expect((await recover(CONFIRMED)).err).toContain(ONLY_NAME);
  delete machines[4];
  expect((await recover(CONFIRMED)).status).toBe(0);
});

test("does not restore if a controller returns during the prompt", async () => {
  const { machines, writes, recover } = await createSite();
  const beforeAnswer = () => (machines[2] = controller("n2", true));
  expect((await recover(["--powered-off", "n2,n3"], { answers: ["y"], beforeAnswer })).err).toContain("has quorum");
  expect(writes).not.toContain("POST /v1/restore");
});

test.each([
  ["quorum has returned", await encryptBackup(false), "nothing to recover"],
  ["the copy is damaged", (await encryptBackup(true)).subarray(0, -20), "/old.age"],
])("stops after the backup if %s", async (_, bytes, text) => {
  const { writes, recover } = await createSite({ [`GET /v1/backup/${BACKUP}`]: bytes });
  expect(await recover(CONFIRMED)).toMatchObject({ status: 1, err: expect.stringContaining(text) });
  expect(writes).toEqual(["POST /v1/backup"]);
});

test("does not report a recovery whose restore was rolled back", async () => {
  const operation = { id: "op2", kind: "restore", phase: "rolled-back", steps: [], failureReason: "no space" };
  const { status, out } = await (await createSite({ "GET /v1/operations/op2": operation })).recover(CONFIRMED);
  expect([status === 0, out.includes("recovered")]).toEqual([false, false]);
});
