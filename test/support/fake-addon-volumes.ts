/** Serves a cluster in which the add-on `shop` has the claim shop/uploads on the node w1, and accepts patches. */
import { isMap } from "../../k0s/merge.ts";
import type { VolumeClaim } from "../../k0s/volumes/keep/model.ts";
import type { PersistentVolume } from "../../k0s/volumes/persistent-volumes.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host.ts";
import { buildPersistentVolume, serveVolumesApi } from "./fake-volumes-api.ts";

/** Applies a JSON merge patch in place. */
export function mergePatch(target: object, patch: object): void {
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) Reflect.deleteProperty(target, key);
    else if (!isMap(value)) Reflect.set(target, key, value);
    else {
      const child: object = Reflect.get(target, key) ?? {};
      Reflect.set(target, key, child);
      mergePatch(child, value);
    }
  }
}

export function serveAddonVolumes(host: FakeHost) {
  serveVolumesApi(host, "admin");
  serveVolumesApi(host, "kubelet");
  const now = (): string => new Date(host.clock.nowMs()).toISOString();
  const release = { releaseName: "shop", namespace: "shop", version: "1.0.0" };
  const cluster = {
    volumes: [] as PersistentVolume[],
    claims: [] as VolumeClaim[],
    charts: [{ metadata: { name: "k0s-addon-chart-shop" }, spec: release, status: { ...release, updated: "first" } }],
    records: [] as object[],
    nodes: [{ metadata: { name: "w1" } }],
    terminatingNamespaces: [] as object[],
    isDown: false,
    isReadOnly: false,
    /** Runs before each request. */
    onRequest: (_path: string): void => {},

    /** Adds Helm's record of a new revision, or sets the status of the newest one. */
    runHelm(status = "deployed", given?: number): void {
      const revision = given ?? cluster.records.length + 1;
      // Helm copies `modifiedAt` from the first record to all later ones.
      const labels = { name: "shop", version: String(revision), status, modifiedAt: "1" };
      cluster.records[revision - 1] = {
        metadata: { uid: `r${revision}`, namespace: "shop", labels, creationTimestamp: now() },
      };
    },

    addClaim(name: string, uid: string, metadata: object = {}): PersistentVolume {
      const volume = buildPersistentVolume(`pvc-${uid}`, `shop/${name}`, "w1");
      const spec = { ...volume.spec, persistentVolumeReclaimPolicy: "Delete", capacity: { storage: "1Gi" } };
      const annotations = { "pv.kubernetes.io/provisioned-by": "corium/local-path" };
      const added = { ...volume, spec, metadata: { ...volume.metadata, annotations, creationTimestamp: now() } };
      mergePatch(added, { spec: { claimRef: { uid } } });
      cluster.volumes.push(added);
      cluster.claims.push({ metadata: { uid, namespace: "shop", name, ...metadata }, spec: {} });
      return added;
    },

    deleteClaims(): void {
      cluster.claims = [];
    },
  };

  const listAt = (path: string): readonly object[] | undefined =>
    ({
      "/api/v1/persistentvolumes": cluster.volumes,
      "/api/v1/persistentvolumeclaims": cluster.claims,
      "/api/v1/secrets": cluster.records,
      "/api/v1/nodes": cluster.nodes,
      "/api/v1/namespaces": cluster.terminatingNamespaces,
      "/apis/helm.k0sproject.io/v1beta1/namespaces/kube-system/charts": cluster.charts,
      "/readyz": [],
    })[path];

  host.setHttp(async ({ url, post }) => {
    const path = new URL(url).pathname;
    cluster.onRequest(path);
    if (cluster.isDown) return fail("refused", "connection refused");
    const respond = (status: number, body: object) => ok({ url, status, body: Buffer.from(JSON.stringify(body)) });
    const items = listAt(path);
    if (items !== undefined) return respond(200, { items });
    const object = [...cluster.volumes, ...cluster.nodes].find(({ metadata }) => path.endsWith(`/${metadata.name}`));
    if (object === undefined) return respond(404, {});
    if (post !== undefined && cluster.isReadOnly) return respond(500, { message: "database space exceeded" });
    if (post !== undefined) mergePatch(object, JSON.parse(post));
    return respond(200, object);
  });
  cluster.runHelm();
  return { cluster, uploads: cluster.addClaim("uploads", "1") };
}

/** Returns true if the provisioner would delete the volume's directory once its claim is gone. */
export const isLeftToProvisioner = ({ metadata, spec }: PersistentVolume): boolean =>
  metadata.annotations?.["pv.kubernetes.io/provisioned-by"] === "corium/local-path" &&
  spec.persistentVolumeReclaimPolicy === "Delete" &&
  spec.claimRef?.uid !== undefined;
