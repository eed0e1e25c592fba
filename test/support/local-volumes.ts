/** Documents and PersistentVolumes for tests of the `volumes` block. */
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";

export const WORKER_FIELDS = { role: "worker", join: { tokenFrom: { file: "/etc/corium/secrets/token" } } };
export const VOLUMES_ON_DISK = {
  disks: [{ name: "data", device: { serial: "A" }, mountPoint: "/srv/data" }],
  volumes: { path: "/srv/data/volumes" },
};
export const DATA_DISK_MOUNTINFO = "40 1 8:16 / /srv/data rw - ext4 /dev/sdb rw\n";

export const formatNodeDocument = (fields: object): string => JSON.stringify({ role: "single", ...fields });

export function buildNodeDocument(fields: object): Document {
  const { document, findings } = parseDocument(formatNodeDocument(fields), { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

/** Formats the output of `kubectl get persistentvolumes -o json`, given the node of each directory. */
export function formatPersistentVolumes(nodesByPath: Readonly<Record<string, string>>): string {
  const items = Object.entries(nodesByPath).map(([path, node]) => {
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }];
    return { spec: { local: { path }, nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } } };
  });
  return JSON.stringify({ items: [...items, { spec: { nfs: { server: "nas", path: "/export" } } }] });
}
