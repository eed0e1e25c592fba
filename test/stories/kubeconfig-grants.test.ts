/** Tests issuing and revoking kubeconfigs through cctl. test/kubernetes shows that an API server then refuses them. */
import { asChecksWithFixes } from "../support/health-checks.ts";
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { formatGrantSubject } from "../../k0s/access/model.ts";
import { fail } from "../../lib/core/app-error.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createKubeconfigWatcher } from "../../supervisor/certificates/kubeconfig-watch.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { createSimAuthority, issueSimCertificate } from "../qemu/k0s-sim/certificates.ts";
import { fakeApi, operatorCaller } from "../support/fake-api.ts";
import { type FakeGrants, fakeGrantStore } from "../support/fake-grant-store.ts";
import { type ClusterSite, createClusterSite, KUBECONFIG } from "./cluster-site.ts";

setDefaultTimeout(180_000);

const PATH = "shop.kubeconfig";
const STORED_PATH = `/home/ann/.corium/kubeconfigs/${PATH}`;
const DAY_MS = 86_400_000;
const withCertificate = (pem: string): string =>
  KUBECONFIG.replace("client-key-data", `client-certificate-data: ${btoa(pem)}, $&`);
const grants: FakeGrants = { records: [] };
const store = fakeGrantStore(grants, async (grant) => {
  const pair = await createOperatorCa({ commonName: formatGrantSubject(grant), nowMs: Date.now(), random: realRandom });
  return withCertificate(pair.certificate);
});
let site: ClusterSite;

beforeEach(async () => {
  site = createClusterSite();
  await site.boot("c1", 11);
  site.write(["c1"]);
  expect((await site.apply()).status).toBe(0);
  site.operator.drop(PATH);
  Object.assign(grants, { records: [], failing: undefined });
  Object.assign(site.node("c1").services, { kubeconfigs: store });
});
afterEach(() => site.close());

async function run(line: string): Promise<string> {
  const { status, all } = await site.cctl(line);
  expect([status, all]).toEqual([0, all]);
  return all;
}
const listUsers = (): readonly string[] => grants.records.map(({ user }) => user);

test("revokes one kubeconfig by its ID, or all of a user's, after confirmation", async () => {
  for (const user of ["bob", "bob", "bob", "eve"]) await run(`kubeconfig c1 --role admin --user ${user}`);
  for (const [operands, status] of [
    ["--user bob", 1],
    ["--user nobody --yes", 1],
    ["--yes", 2],
    ["1 --user bob --yes", 2],
  ])
    expect([operands, (await site.cctl(`access kubeconfig revoke c1 ${operands}`)).status]).toEqual([operands, status]);
  const id = grants.records[0]?.id;
  expect(await run(`access kubeconfig revoke c1 ${id} --yes`)).toContain("does not undo what an admin created");
  expect(listUsers()).toEqual(["bob", "bob", "eve"]);
  await run("access kubeconfig revoke c1 --user Bob --yes");
  expect(await run("access kubeconfig list c1")).toMatch(/^ID .*\n\w+ +eve +admin .* valid\n$/);
  expect(await run("audit c1")).toContain(`revoked ${id} (bob)`);

  grants.failing = "writes";
  expect((await site.cctl("access kubeconfig revoke c1 --user eve --yes")).status).toBe(1);
});

test("lists an expired kubeconfig for a month, and then removes it when another is issued", async () => {
  grants.records = [1, 31].map((days) => ({
    id: `${days}`,
    user: `days${days}`,
    role: "view",
    issuedBy: "ann",
    expiresAt: new Date(site.node("c1").machine.clock.nowMs() - days * DAY_MS).toISOString(),
    certificates: [],
  }));
  await run("kubeconfig c1 --role admin --user bob");
  expect(listUsers()).toEqual(["days1", "bob"]);
  expect(await run("access kubeconfig list c1")).toMatch(/days1 .* expired/);
});

test("revoking an operator revokes what was issued by and to them, and names what only shares the name", async () => {
  await run("kubeconfig c1 --role admin --user bob");
  const earlier = grants.records[0]?.id;
  await run("pki issue --to bob --name bob --role admin");
  for (const flags of ["--user bob", "--user friend --dir bob", "--user eve"])
    await run(`kubeconfig c1 --role admin ${flags}`);
  const output = await run("pki revoke bob --yes");
  expect(output).toMatch(/Revoked their kubeconfigs:\n.*\n\w+ +bob .* revoked\n\w+ +friend .* revoked\n/);
  expect(output).toContain(`cctl access kubeconfig revoke ADDR ${earlier}`);
  expect(listUsers()).toEqual(["bob", "eve"]);

  await run("kubeconfig c1 --role admin --user bob");
  await run("pki revoke");
  expect(listUsers()).toEqual(["bob", "eve", "bob"]);
});

test("revokes an operator while Kubernetes is down, and catches up when it is back or restored", async () => {
  const { machine: host, state } = site.node("c1");
  const watch = createKubeconfigWatcher({ host, state, store, emit: () => undefined, isController: () => true });
  await run("pki issue --to bob --name bob --role admin");
  for (const flags of ["--user bob --dir bob", "--user eve"]) await run(`kubeconfig c1 --role admin ${flags}`);
  const backup = grants.records;
  grants.failing = "everything";
  expect(await run("pki revoke bob --yes")).toContain("has not revoked their kubeconfigs yet, and keeps trying");
  expect((await site.cctl("operations c1 --dir bob")).status).toBe(4);

  grants.failing = "writes";
  await watch.round();
  expect(asChecksWithFixes(watch.healthProblems())[0]?.message).toMatch(/still work: \w+ \(bob\); /);
  expect(await run("access kubeconfig list c1")).toMatch(/bob .* revoking/);
  grants.failing = undefined;
  await watch.round();
  expect([listUsers(), asChecksWithFixes(watch.healthProblems())]).toEqual([["eve"], []]);

  grants.records = backup;
  await watch.round();
  expect(listUsers()).toEqual(["eve"]);
});

test("issues nothing to an operator whose certificate is unknown", async () => {
  const api = await fakeApi({ kubeconfigs: store, state: site.node("c1").state });
  const json = { role: "admin", lifetimeSeconds: 60 };
  expect((await api.call("POST", "/v1/kubeconfigs", { json, as: operatorCaller("admin") })).status).toBe(401);
});

test("cluster apply keeps one grant, replaces a revoked file, and never fetches the emergency key", async () => {
  await site.apply();
  const [first, records] = [site.operator.text(PATH), grants.records];
  const lifetimeMs = Date.parse(records[0]?.expiresAt ?? "") - site.node("c1").machine.clock.nowMs();
  expect([records.map(({ role }) => role), Math.round(lifetimeMs / DAY_MS)]).toEqual([["admin"], 365]);
  await site.apply("--yes", { probeApiServer: async () => fail("unreachable", "connection refused") });
  grants.failing = "writes";
  expect([(await site.apply()).status, site.operator.text(PATH), grants.records]).toEqual([0, first, records]);

  grants.failing = undefined;
  await run(`access kubeconfig revoke c1 ${records[0]?.id} --yes`);
  expect((await site.apply()).err).toContain(`${PATH} was revoked`);
  expect([site.operator.text(`${PATH}.old`), grants.records.length]).toEqual([first, 1]);

  site.operator.drop(PATH);
  grants.failing = "everything";
  expect([(await site.apply()).status, site.operator.text(PATH)]).toEqual([1, undefined]);
  expect(await run("audit c1")).not.toMatch(/GET \/v1\/kubeconfig\b/);
});

test("cluster apply keeps a file with the emergency key, and says what it is", async () => {
  const subject = { commonName: "admin", organization: "system:masters" };
  const own = withCertificate((await issueSimCertificate(await createSimAuthority("ca"), subject)).cert);
  site.operator.put(PATH, own);
  expect((await site.apply()).err).toContain(`${PATH} is the cluster's emergency key`);
  expect([site.operator.text(PATH), grants.records]).toEqual([own, []]);
});

test("cluster apply in a fresh directory reuses the stored grant while it is valid for this cluster", async () => {
  const applyElsewhere: ClusterSite["apply"] = (...args) => (site.operator.drop(PATH), site.apply(...args));
  const ISSUED = /issued a new key in shop\.kubeconfig: kubeconfig \w+ gives .* the admin role until/;
  expect((await site.apply()).err).toMatch(ISSUED);
  const [first, records] = [site.operator.text(PATH), grants.records];
  expect(site.operator.node(STORED_PATH)?.mode).toBe(0o600);
  expect(await applyElsewhere()).toMatchObject({ status: 0, err: expect.not.stringMatching(ISSUED) });
  expect([site.operator.text(PATH), grants.records]).toEqual([first, records]);
  const failed = await applyElsewhere("--yes", { probeApiServer: async () => fail("unreachable", "refused") });
  expect([failed.status, site.operator.text(PATH), grants.records]).toEqual([1, first, records]);

  const expiresAt = new Date(site.operator.clock.nowMs() + 9 * DAY_MS).toISOString();
  const spoilers = {
    revoked: () => (grants.records = []),
    expiring: () => (grants.records = grants.records.map((grant) => ({ ...grant, expiresAt }))),
    foreign: () =>
      site.operator.put(STORED_PATH, site.operator.text(PATH)?.replaceAll("authority-data: ", "$&AAAA") ?? ""),
  };
  for (const [name, spoil] of Object.entries(spoilers)) {
    spoil();
    expect([name, (await applyElsewhere()).err]).toEqual([name, expect.stringMatching(ISSUED)]);
    expect(site.operator.text(STORED_PATH)).toBe(site.operator.text(PATH));
  }
});

test("cluster apply --no-kubeconfig issues and writes nothing", async () => {
  const { status, all } = await site.apply("--yes --no-kubeconfig");
  expect([status, all.includes("kubectl"), site.operator.text(PATH), grants.records]).toEqual([
    0,
    false,
    undefined,
    [],
  ]);
  expect((await site.apply("--no-kubeconfig --kubeconfig other")).status).toBe(2);
});
