/** Tests that a revoked operator stays out of the machines that join a cluster, also from a store that never heard of him. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const STORE = "/home/ann/.corium";
const [ADMITTED, REFUSED] = [0, 4];

let site: ClusterSite;
beforeEach(async () => {
  site = createClusterSite();
  await site.boot("c1", 11);
  await site.boot("c2", 12);
  await site.boot("w1", 21);
  site.write(["c1", "c2", "w1"]);
  expect((await site.apply()).status).toBe(0);
  await site.cctl("pki issue --to bob --name bob --role admin");
});
afterEach(() => site.close());

/** Returns the exit status of a request that bob makes to the machine. */
async function tryAsBob(name: string): Promise<number> {
  const { address, fingerprint } = site.node(name);
  site.operator.put("bob/config.yaml", site.operator.text(`${STORE}/config.yaml`) ?? "");
  expect(site.operator.text("bob/config.yaml")).toContain(fingerprint);
  return (await site.cctl(`operations ${address} --dir bob`)).status;
}

/** Makes one node the only place that knows of bob's revocation. */
function revokeBobOn(name: string): void {
  const { issuer, serialNumber } = new X509Certificate(site.operator.text("bob/client.crt") ?? "");
  site.node(name).state.claim.revoke(issuer, serialNumber, 1);
}

async function rebuildStoreFromCa(): Promise<void> {
  for (const path of site.operator.paths(STORE))
    if (!path.includes("operator-ca")) await site.operator.files.remove(path);
  await site.cctl("pki issue");
  for (const { address, fingerprint } of ["c1", "c2", "w1"].map(site.node))
    expect((await site.cctl(`trust ${address} --fingerprint ${fingerprint}`)).status).toBe(0);
}

async function addWorker() {
  await site.boot("w2", 22);
  site.write(["c1", "c2", "w1", "w2"]);
  return site.apply();
}

test("a machine that is added from a rebuilt store refuses him before it gets its document", async () => {
  expect((await site.cctl("pki revoke bob --yes")).status).toBe(0);
  await rebuildStoreFromCa();
  const { state, services } = await site.boot("w2", 22);
  expect(await tryAsBob("w2")).toBe(ADMITTED);
  const revokedAtStart: number[] = [];
  const start = services.bootstrap.startUnlessRunning.bind(services.bootstrap);
  Object.assign(services.bootstrap, {
    startUnlessRunning: () => (revokedAtStart.push(state.claim.revoked().length), start()),
  });
  site.write(["c1", "c2", "w1", "w2"]);
  expect((await site.apply("--dry-run")).status).toBe(0);
  expect(state.claim.revoked()).toEqual([]);
  expect((await site.apply()).status).toBe(0);
  expect([await tryAsBob("w2"), revokedAtStart[0]]).toEqual([REFUSED, 1]);
});

test("one controller that knows of the revocation is enough, and no other cluster learns of it", async () => {
  revokeBobOn("c2");
  expect((await addWorker()).status).toBe(0);
  expect(await tryAsBob("w2")).toBe(REFUSED);
  site.startAnotherCluster();
  await site.boot("c9", 19);
  site.write(["c9"], "all: { cluster: { name: depot, endpoint: 10.0.0.60 } }");
  expect((await site.apply()).status).toBe(0);
  expect(await tryAsBob("c9")).toBe(ADMITTED);
});

test("a worker's word revokes nobody", async () => {
  revokeBobOn("w1");
  expect((await addWorker()).status).toBe(0);
  expect(await tryAsBob("w2")).toBe(ADMITTED);
});

test("cluster replace passes the revocations on", async () => {
  revokeBobOn("c1");
  await site.powerOff("w1");
  await site.boot("w2", 22);
  const join = "join: { tokenFrom: { file: /etc/corium/secrets/join-token } }";
  site.operator.put("w2.yaml", `role: worker\nnode: { name: w2 }\ncluster: { name: shop }\n${join}\n`);
  const replaced = await site.cctl(`cluster replace w1 ${site.node("w2").address} -f w2.yaml --via c1 --yes`);
  expect(replaced.status, replaced.all).toBe(0);
  expect(await tryAsBob("w2")).toBe(REFUSED);
});
