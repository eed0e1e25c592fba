/** Tests what `cluster apply` does with the settings that are safe by default, in new clusters and in upgraded ones. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { migrateOldDefaults } from "../../config/old-defaults.ts";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

let site: ClusterSite;
afterEach(() => site.close());

const write = (controllers: object = {}) => site.write(["c1", "w1"], `controllers: ${JSON.stringify(controllers)}`);
const hasAuditLog = () => site.node("c1").machine.text(K0S_CONFIG_PATH)?.includes("audit-policy-file");

async function boot(version?: string): Promise<void> {
  site = createClusterSite(version);
  await site.boot("c1", 11);
  await site.boot("w1", 12);
  write();
}

async function startUpgradedCluster(): Promise<void> {
  await boot();
  for (const name of ["c1", "w1"]) site.node(name).state.baseline.inherit(migrateOldDefaults("role: controller"));
  expect((await site.apply()).status).toBe(0);
}

test("a new cluster has the safe settings, and the old values written out turn them off", async () => {
  await boot();
  expect((await site.apply()).all).not.toContain("earlier release");
  expect(hasAuditLog()).toBe(true);
  write({ kubernetes: { audit: false } });
  expect([(await site.apply()).status, hasAuditLog()]).toEqual([0, false]);
});

test("no cluster is created on machines that would ignore the defaults", async () => {
  await boot("0.2.2");
  const { status, all } = await site.apply();
  expect(all).toMatch(/runs Corium 0\.2\.2, which would refuse or misread .*kubernetes\.podSecurity[^]*current image/);
  expect([status === 0, site.log]).toEqual([false, []]);
});

test("a single document does not create one there either, unless it joins a cluster", async () => {
  site = createClusterSite("0.2.2");
  const { address, code, fingerprint, state } = await site.boot("c1", 11, { isClaimed: false });
  const enroll = `enroll ${address} --code ${code()} --fingerprint ${fingerprint}`;
  site.operator.put("node.yaml", "role: single\n");
  const refusal = /runs Corium 0\.2\.2, which would refuse or misread [^]*current image/;
  expect((await site.cctl(`${enroll} --config node.yaml --yes`)).err).toMatch(refusal);
  expect((await site.cctl(enroll)).status).toBe(0);
  expect((await site.cctl(`apply ${address} -f node.yaml --yes`)).err).toMatch(refusal);
  expect(state.documents.latest()).toBeUndefined();
  site.operator.put("node.yaml", "role: worker\njoin: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n");
  expect((await site.cctl(`apply ${address} -f node.yaml --dry-run`)).status).toBe(0);
});

test("an upgraded cluster matches its old file, and the plan lists each inherited value once", async () => {
  await startUpgradedCluster();
  const { status, all } = await site.apply();
  expect([status, hasAuditLog(), (await site.cctl("diff -f cluster.yaml")).status]).toEqual([0, false, 0]);
  expect(
    all.match(/`firewall: \{ enabled: false \}`; to turn it on, write `firewall: \{ enabled: true \}`/g),
  ).toHaveLength(1);
  expect(all).toContain("write `kubernetes: { audit: true }`");
});

test("an upgraded cluster keeps a setting that it has turned on when the line is deleted", async () => {
  await startUpgradedCluster();
  write({ kubernetes: { audit: true } });
  expect([(await site.apply()).status, hasAuditLog()]).toEqual([0, true]);
  write();
  const { status, all } = await site.apply();
  expect([status, hasAuditLog(), all.includes("audit")]).toEqual([0, true, false]);
});
