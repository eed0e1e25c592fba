/** Simulates Helm's release storage: one Secret per revision, in the release's namespace. */
import { gunzipSync, gzipSync } from "node:zlib";
import { valueAtPath, stringAtPath } from "../config-values.ts";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import type { SimObjectStore } from "../store.ts";

export type SimHelmReleaseStatus =
  "deployed" | "failed" | "superseded" | "pending-install" | "pending-upgrade" | "pending-rollback";

export interface SimHelmRelease {
  readonly name: string;
  readonly namespace: string;
  readonly revision: number;
  readonly status: SimHelmReleaseStatus;
  /** The chart's version. */
  readonly version: string;
}

/** Older revisions are deleted, as `helm history` shows only ten. */
const MAX_HISTORY = 10;

const encode = (release: SimHelmRelease): string => {
  const { name, namespace, revision, status, version } = release;
  const metadata = { name, version, appVersion: version };
  const json = JSON.stringify({ name, namespace, version: revision, info: { status }, chart: { metadata } });
  return Buffer.from(gzipSync(json).toString("base64")).toString("base64");
};

function decode(secret: SimKubeObject): SimHelmRelease {
  const text = Buffer.from(stringAtPath(secret, "data", "release"), "base64").toString();
  const value: unknown = JSON.parse(gunzipSync(Buffer.from(text, "base64")).toString());
  return {
    name: stringAtPath(value, "name"),
    namespace: stringAtPath(value, "namespace"),
    revision: Number(valueAtPath(value, "version")),
    status: stringAtPath(value, "info", "status") as SimHelmReleaseStatus,
    version: stringAtPath(value, "chart", "metadata", "version"),
  };
}

function listReleaseSecrets(store: SimObjectStore, namespace: string, name: string): readonly SimKubeObject[] {
  const secrets = findResourceTypeByName(store.resources(), "secrets");
  return secrets === undefined
    ? []
    : store
        .list(secrets, namespace)
        .filter(({ metadata: { labels } }) => labels?.["owner"] === "helm" && labels["name"] === name);
}

export const listHelmRevisions = (store: SimObjectStore, namespace: string, name: string): readonly SimHelmRelease[] =>
  listReleaseSecrets(store, namespace, name)
    .map(decode)
    .toSorted((a, b) => b.revision - a.revision);

export function saveHelmRevision(store: SimObjectStore, release: SimHelmRelease): void {
  const { name, namespace, revision, status } = release;
  store.put({
    apiVersion: "v1",
    kind: "Secret",
    type: "helm.sh/release.v1",
    metadata: {
      name: `sh.helm.release.v1.${name}.v${revision}`,
      namespace,
      labels: { name, owner: "helm", status, version: String(revision) },
    },
    data: { release: encode(release) },
  });
  for (const old of listHelmRevisions(store, namespace, name).slice(MAX_HISTORY)) deleteRevision(store, old);
}

function deleteRevision(store: SimObjectStore, { name, namespace, revision }: SimHelmRelease): void {
  for (const secret of listReleaseSecrets(store, namespace, name))
    if (secret.metadata.labels?.["version"] === String(revision)) store.remove(secret);
}

export function deleteHelmHistory(store: SimObjectStore, namespace: string, name: string): void {
  for (const secret of listReleaseSecrets(store, namespace, name)) store.remove(secret);
}
