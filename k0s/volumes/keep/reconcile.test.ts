import { expect, test } from "bun:test";
import { isLeftToProvisioner, mergePatch, serveAddonVolumes } from "../../../test/support/fake-addon-volumes.ts";
import { fakeHost } from "../../../test/support/fake-host.ts";
import { PAUSED_CHART_PREFIX } from "../../charts/parse.ts";
import { selectClusterVolumes } from "../persistent-volumes.ts";
import { GUARD_ANNOTATION, type KeptVolume } from "./model.ts";
import { reconcileVolumes } from "./reconcile.ts";

const HOUR_MS = 3_600_000;

/** Creates the cluster, in which a controller has already guarded the volume. */
async function createCluster() {
  const host = fakeHost();
  const { cluster, uploads } = serveAddonVolumes(host);
  async function reconcile(): Promise<readonly KeptVolume[]> {
    const result = await reconcileVolumes(host);
    if (!result.ok) throw new Error(result.error.message);
    return result.value.kept;
  }
  const patchChart = (patch: object): void => mergePatch(cluster.charts[0] ?? {}, patch);
  await reconcile();
  return { host, cluster, uploads, reconcile, patchChart };
}

type Site = Awaited<ReturnType<typeof createCluster>>;

async function createClusterWithKeptVolume(): Promise<Site> {
  const site = await createCluster();
  site.cluster.runHelm();
  site.cluster.deleteClaims();
  await site.reconcile();
  return site;
}

function bindAgain({ cluster, uploads }: Site): void {
  cluster.claims.push({ metadata: { uid: "new", namespace: "shop", name: "uploads" }, spec: {} });
  mergePatch(uploads, { spec: { claimRef: { uid: "new" } } });
}

test("a guarded volume is not deleted, and counts for backups, while no controller decides", async () => {
  const { uploads } = await createCluster();
  mergePatch(uploads, { status: { phase: "Released" } });
  expect(isLeftToProvisioner(uploads)).toBe(false);
  expect(selectClusterVolumes([uploads])).toHaveLength(1);
});

test.each<[string, (site: Site) => void]>([
  ["an upgrade that has ended", ({ cluster }) => cluster.runHelm()],
  ["a running upgrade", ({ cluster }) => cluster.runHelm("pending-upgrade")],
  ["an interrupted upgrade whose record is gone", ({ patchChart }) => patchChart({ status: { updated: "later" } })],
])("keeps the volume for a new claim of its name after %s", async (_, upgrade) => {
  const site = await createCluster();
  upgrade(site);
  site.cluster.deleteClaims();
  expect(await site.reconcile()).toEqual([
    { name: "shop/uploads", volume: "pvc-1", node: "w1", path: "/var/lib/volumes/pvc-1_shop_uploads", addon: "shop" },
  ]);
  expect(site.uploads.spec.persistentVolumeReclaimPolicy).toBe("Retain");
  expect(site.uploads.spec.claimRef).toEqual({ namespace: "shop", name: "uploads" });
});

test("keeps the volume if Helm starts between the requests", async () => {
  const { cluster, reconcile } = await createCluster();
  cluster.onRequest = (path) => {
    if (!path.endsWith("claims") || cluster.claims.length === 0) return;
    cluster.runHelm();
    cluster.deleteClaims();
  };
  expect(await reconcile()).toHaveLength(1);
});

test("does not take a claim that a running upgrade has spared so far for one that it leaves alone", async () => {
  const { cluster, reconcile } = await createCluster();
  cluster.runHelm("pending-upgrade");
  await reconcile();
  cluster.deleteClaims();
  cluster.runHelm("deployed", 2);
  expect(await reconcile()).toHaveLength(1);
});

test("keeps a volume bound while a pod delays the deletion of its claim", async () => {
  const { cluster, uploads, reconcile } = await createCluster();
  cluster.runHelm();
  mergePatch(cluster.claims[0] ?? {}, { metadata: { deletionTimestamp: "2026-01-01T00:00:00Z" } });
  expect(await reconcile()).toHaveLength(1);
  expect(uploads.spec.claimRef?.uid).toBe("1");
});

test("keeps the volumes of a namespace that the upgrade has deleted", async () => {
  const { cluster, reconcile } = await createCluster();
  cluster.runHelm();
  cluster.terminatingNamespaces = [{ metadata: { name: "shop" } }];
  await reconcile();
  cluster.deleteClaims();
  expect(await reconcile()).toHaveLength(1);
});

test.each([
  [0, 1],
  [HOUR_MS, 0],
])("an owned claim that disappears %d ms after an upgrade leaves %d kept volumes", async (delayMs, count) => {
  const { host, cluster, reconcile } = await createCluster();
  mergePatch(cluster.claims[0] ?? {}, { metadata: { ownerReferences: [{ kind: "StatefulSet" }] } });
  cluster.runHelm();
  await host.clock.sleep(delayMs);
  await reconcile();
  cluster.deleteClaims();
  expect(await reconcile()).toHaveLength(count);
});

test("waits for an owned claim from the end of a long upgrade, and not from its start", async () => {
  const { host, cluster, reconcile, patchChart } = await createCluster();
  mergePatch(cluster.claims[0] ?? {}, { metadata: { ownerReferences: [{ kind: "StatefulSet" }] } });
  cluster.runHelm();
  await host.clock.sleep(HOUR_MS);
  const updated = new Date(host.clock.nowMs()).toISOString().replace("T", " ").replace("Z", "707017 +0000 UTC m=+43.9");
  patchChart({ status: { updated } });
  await reconcile();
  cluster.deleteClaims();
  expect(await reconcile()).toHaveLength(1);
});

test("keeps a volume that an upgrade created and its rollback dropped between two polls", async () => {
  const { cluster, reconcile } = await createCluster();
  cluster.runHelm("failed");
  cluster.addClaim("media", "2");
  cluster.claims.pop();
  cluster.runHelm();
  expect(await reconcile()).toMatchObject([{ name: "shop/media" }]);
});

test.each<[string, (site: Site) => unknown]>([
  ["with kubectl", () => {}],
  ["with kubectl after an upgrade", ({ cluster, reconcile }) => (cluster.runHelm(), reconcile())],
  [
    "with kubectl while k0s retries a paused upgrade",
    ({ patchChart }) => patchChart({ status: { updated: "later", error: `${PAUSED_CHART_PREFIX}x not found` } }),
  ],
  [
    "by the add-on's removal",
    ({ cluster, patchChart }) => {
      cluster.records = [];
      patchChart({ metadata: { deletionTimestamp: "2026-01-01T00:00:00Z" } });
    },
  ],
])("leaves the volume to the provisioner if its claim is deleted %s", async (_, prepare) => {
  const site = await createCluster();
  await prepare(site);
  site.cluster.deleteClaims();
  expect([await site.reconcile(), isLeftToProvisioner(site.uploads)]).toEqual([[], true]);
});

test("respects a reclaim policy that the operator has set", async () => {
  const { cluster, uploads, reconcile } = await createCluster();
  mergePatch(uploads, { spec: { persistentVolumeReclaimPolicy: "Retain" } });
  cluster.deleteClaims();
  await reconcile();
  expect(uploads.spec.persistentVolumeReclaimPolicy).toBe("Retain");
});

test("does not guard an ephemeral volume, or a claim outside the add-ons", async () => {
  const { cluster, reconcile } = await createCluster();
  const volumes = [
    cluster.addClaim("scratch", "2", { ownerReferences: [{ kind: "Pod" }] }),
    cluster.addClaim("notes", "3", { namespace: "default" }),
  ];
  await reconcile();
  expect(volumes.map(isLeftToProvisioner)).toEqual([true, true]);
});

test("lifts the admission policy from a new volume of no add-on, even if its claim is already gone", async () => {
  const { cluster, reconcile } = await createCluster();
  cluster.charts = [];
  const volumes = [cluster.addClaim("notes", "2"), cluster.addClaim("scratch", "3")];
  cluster.claims.pop();
  await reconcile();
  expect(volumes.map(({ metadata }) => metadata.annotations?.[GUARD_ANNOTATION])).toEqual(["{}", "{}"]);
});

test("a kept volume that is in use again is guarded, and kubectl deletes it", async () => {
  const site = await createClusterWithKeptVolume();
  bindAgain(site);
  expect([await site.reconcile(), isLeftToProvisioner(site.uploads)]).toEqual([[], false]);
  site.cluster.deleteClaims();
  expect([await site.reconcile(), isLeftToProvisioner(site.uploads)]).toEqual([[], true]);
});

test("a kept volume outlives the add-on's removal, and a first installation that fails", async () => {
  const site = await createClusterWithKeptVolume();
  site.patchChart({ status: { releaseName: null } });
  bindAgain(site);
  await site.reconcile();
  site.cluster.deleteClaims();
  expect([await site.reconcile(), isLeftToProvisioner(site.uploads)]).toMatchObject([[{ volume: "pvc-1" }], false]);
});

test("a kept volume is deleted when it gets the policy Delete", async () => {
  const { uploads, reconcile } = await createClusterWithKeptVolume();
  mergePatch(uploads, { spec: { persistentVolumeReclaimPolicy: "Delete" } });
  expect([await reconcile(), isLeftToProvisioner(uploads)]).toEqual([[], true]);
});

test("of two kept volumes with one name, only the newer one waits for a claim", async () => {
  const { cluster, reconcile } = await createClusterWithKeptVolume();
  cluster.addClaim("uploads", "2");
  expect(await reconcile()).toMatchObject([{ volume: "pvc-1", isReplaced: true }]);
  cluster.runHelm();
  cluster.deleteClaims();
  expect((await reconcile()).map(({ isReplaced }) => isReplaced)).toEqual([true, undefined]);
  expect(cluster.volumes.map(({ spec }) => spec.claimRef?.uid)).toEqual(["1", undefined]);
});

test.each([
  ["5Gi", "5Gi"],
  ["2G", "2G"],
  ["1G", "1Gi"],
  ["900Mi", "1Gi"],
])("a volume of 1Gi whose claim requests %s gets the capacity %s", async (storage, capacity) => {
  const { cluster, uploads, reconcile } = await createCluster();
  mergePatch(cluster.claims[0] ?? {}, { spec: { resources: { requests: { storage } } } });
  await reconcile();
  expect(uploads.spec.capacity?.storage).toBe(capacity);
});
