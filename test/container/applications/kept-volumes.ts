/** An add-on that renames, drops and enlarges its claims, on a real k0s and without backups. The steps need an empty site. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { packTestChart } from "../../support/chart-file.ts";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";

interface Shop {
  readonly claim: string;
  readonly size?: string;
  /** Adds a StatefulSet with this name, whose claim Kubernetes deletes along with it. */
  readonly database?: string;
  readonly databaseSize?: string;
  readonly isBroken?: true;
}

const CONTENT = "order 1001";

const buildClaimSpec = (storage: string): object => ({
  accessModes: ["ReadWriteOnce"],
  resources: { requests: { storage } },
});

function buildWorkloadSpec(name: string, pod: object, container: object = {}): object {
  const labels = { app: name };
  const volumeMounts = [{ name: "data", mountPath: "/data" }];
  const containers = [{ name, image: WORKLOAD_IMAGE, command: ["sleep", "86400"], volumeMounts, ...container }];
  const template = { metadata: { labels }, spec: { terminationGracePeriodSeconds: 1, containers, ...pod } };
  return { selector: { matchLabels: labels }, template };
}

function renderShop({ claim, size = "1Gi", database, databaseSize = "1Gi", isBroken }: Shop): string {
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: claim } }];
  const probe = isBroken && { readinessProbe: { exec: { command: ["false"] } } };
  const web = { ...buildWorkloadSpec("web", { volumes }, probe), strategy: { type: "Recreate" } };
  const set = database && {
    ...buildWorkloadSpec(database, {}),
    persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" },
    volumeClaimTemplates: [{ metadata: { name: "data" }, spec: buildClaimSpec(databaseSize) }],
  };
  return [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: claim }, spec: buildClaimSpec(size) },
    { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec: web },
    ...(set ? [{ apiVersion: "apps/v1", kind: "StatefulSet", metadata: { name: database }, spec: set }] : []),
  ]
    .map((object) => JSON.stringify(object, undefined, 1))
    .join("\n---\n");
}

async function applyShop(site: LifeSite, shop: Shop): Promise<string> {
  const { addon, bytes } = await packTestChart("shop", renderShop(shop));
  writeFileSync(join(site.lab.operator.directory, addon.chart), bytes);
  const addons = [{ ...addon, namespace: "shop", ...(shop.isBroken && { timeout: "1m" }) }];
  site.file.blocks.controllers = { ha: undefined, addons };
  return site.apply();
}

const kubectl = (site: LifeSite, ...argv: readonly string[]): Promise<string> =>
  site.node("s1").kubectl(["-n", "shop", ...argv]);
const inWebPod = (site: LifeSite, script: string): Promise<string> =>
  eventually("the pod to run a command", () => kubectl(site, "exec", "deployment/web", "--", "sh", "-c", script));
const listVolumes = (site: LifeSite): Promise<string> => runCctlOrThrow(site.lab.operator, ["volume", "list", "s1"]);

const expectDirectoryDeleted = (site: LifeSite, claim: string): Promise<unknown> =>
  eventually(`the directory of ${claim} to be deleted`, async () => {
    const names = (await site.node("s1").shell.must("ls /var/lib/volumes")).split(/\s+/);
    return !names.some((name) => name.endsWith(`_shop_${claim}`));
  });

async function expectShopInstalled(site: LifeSite): Promise<void> {
  site.file.machines = [{ name: "s1", number: 11, role: "single" }];
  site.file.blocks.all = { ...site.file.blocks.all, volumes: {}, backup: { enabled: false } };
  await site.bootAndClaim(site.file.machines);
  await applyShop(site, { claim: "uploads", database: "db" });
  await inWebPod(site, `echo ${CONTENT} | tee /data/orders`);
}

async function expectClaimEnlarged(site: LifeSite): Promise<void> {
  await applyShop(site, { claim: "uploads", size: "5Gi", database: "db" });
  expect(await kubectl(site, "get", "pv")).toMatch(/5Gi .*shop\/uploads/);
}

async function expectRenamedClaimsKept(site: LifeSite): Promise<void> {
  const output = await applyShop(site, { claim: "media", database: "store" });
  const [list, events] = [await listVolumes(site), await runCctlOrThrow(site.lab.operator, ["events", "s1"])];
  for (const text of [output, list, events]) {
    expect(text).toContain("removed volume claim shop/uploads, and its data is kept on s1");
    expect(text).toContain("removed volume claim shop/data-db-0, and its data is kept on s1");
  }
}

async function expectOldClaimGetsData(site: LifeSite): Promise<void> {
  await applyShop(site, { claim: "uploads", size: "5Gi" });
  expect(await inWebPod(site, "cat /data/orders")).toContain(CONTENT);
  expect(await listVolumes(site)).not.toContain("shop/uploads (kept)");
}

async function expectHintDeletesVolume(site: LifeSite): Promise<void> {
  const [, command] = /claim shop\/media, .*run `(kubectl .*)`/.exec(await listVolumes(site)) ?? [];
  await site.node("s1").shell.must(`k0s ${command}`);
  await expectDirectoryDeleted(site, "media");
}

async function expectRollbackKeepsBoth(site: LifeSite): Promise<void> {
  const failure = await applyShop(site, { claim: "files", isBroken: true }).catch(String);
  expect(failure).toContain("removed volume claim shop/files, and its data is kept");
  expect(await inWebPod(site, "cat /data/orders")).toContain(CONTENT);
}

async function expectTemplateSizeExplained(site: LifeSite): Promise<void> {
  const shop = { claim: "uploads", size: "5Gi", database: "db" };
  await applyShop(site, shop);
  expect(await applyShop(site, { ...shop, databaseSize: "2Gi" }).catch(String)).toContain("nothing needs changing");
  await applyShop(site, shop);
}

/** Helm creates the claim `late` and drops it again while no daemon runs, and then the power fails. */
async function expectUnwatchedUpgradesKeepData(site: LifeSite): Promise<void> {
  const node = site.node("s1");
  async function upgradeTo(claim: string): Promise<void> {
    const { bytes } = await packTestChart("shop", renderShop({ claim, database: "db" }));
    const chartName = `/var/lib/k0s/${claim}.tgz`;
    await node.shell.must(`echo ${Buffer.from(bytes).toString("base64")} | base64 -d >${chartName}`);
    const patch = JSON.stringify({ spec: { chartName, values: `claim: ${claim}` } });
    await node.kubectl(["-n", "kube-system", "patch", "chart/k0s-addon-chart-shop", "--type=merge", "-p", patch]);
    await eventually(`${claim} to be bound`, async () => (await kubectl(site, "get", "pvc", claim)).includes("Bound"));
  }
  await node.shell.must("systemctl stop corium-apid");
  await upgradeTo("late");
  await inWebPod(site, "echo late | tee /data/orders");
  await upgradeTo("later");
  await node.cut();
  await node.start();
  await eventually("both volumes to be kept", async () => {
    const list = await listVolumes(site);
    return list.includes("shop/uploads (kept)") && list.includes("shop/late (kept)");
  });
  await applyShop(site, { claim: "late", database: "db" });
  expect(await inWebPod(site, "cat /data/orders")).toContain("late");
}

async function expectKubectlDeletesData(site: LifeSite): Promise<void> {
  // Helm has forgotten the claim `later`, if the power loss interrupted the upgrade that created it.
  await kubectl(site, "delete", "--ignore-not-found", "deployment/web", "pvc/late", "pvc/later");
  await expectDirectoryDeleted(site, "late");
}

async function expectRemovalDeletesData(site: LifeSite): Promise<void> {
  const refused = runCctlOrThrow(site.lab.operator, ["addon", "remove", "s1", "shop", "--yes"]);
  await expect(refused).rejects.toThrow("refusing to erase shop/data-db-0");
  await runCctlOrThrow(site.lab.operator, ["addon", "remove", "s1", "shop", "--no-backup", "--yes"]);
  await expectDirectoryDeleted(site, "data-db-0");
  expect(await listVolumes(site)).toContain("shop/uploads (kept)");
}

export const KEPT_VOLUME_STEPS: readonly (readonly [title: string, run: (site: LifeSite) => Promise<void>])[] = [
  ["is installed", expectShopInstalled],
  ["enlarges a claim", expectClaimEnlarged],
  ["keeps the data of renamed claims", expectRenamedClaimsKept],
  ["gets the data back under the old name", expectOldClaimGetsData],
  ["deletes a kept volume as the hint says", expectHintDeletesVolume],
  ["keeps the old and the new volume when Helm rolls back", expectRollbackKeepsBoth],
  ["explains a larger size in a StatefulSet", expectTemplateSizeExplained],
  ["keeps the data of upgrades that no daemon sees", expectUnwatchedUpgradesKeepData],
  ["gives up the volume of a claim that kubectl deletes", expectKubectlDeletesData],
  ["gives up its volumes when it is removed, but not the kept ones", expectRemovalDeletesData],
];
