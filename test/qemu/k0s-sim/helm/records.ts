/** Simulates Helm's release storage: one Secret per revision, in the release's namespace. */
import { gunzipSync, gzipSync } from "node:zlib";
import { at, textAt } from "../config-values.ts";
import { findResource, type KubeObject } from "../resources.ts";
import type { Store } from "../store.ts";

export type ReleaseStatus =
  "deployed" | "failed" | "superseded" | "pending-install" | "pending-upgrade" | "pending-rollback";

export interface Release {
  readonly name: string;
  readonly namespace: string;
  readonly revision: number;
  readonly status: ReleaseStatus;
  /** The chart's version. */
  readonly version: string;
}

/** Older revisions are deleted, as `helm history` shows only ten. */
const MAX_HISTORY = 10;

const encode = (release: Release): string => {
  const { name, namespace, revision, status, version } = release;
  const metadata = { name, version, appVersion: version };
  const json = JSON.stringify({ name, namespace, version: revision, info: { status }, chart: { metadata } });
  return Buffer.from(gzipSync(json).toString("base64")).toString("base64");
};

function decode(secret: KubeObject): Release {
  const text = Buffer.from(textAt(secret, "data", "release"), "base64").toString();
  const value: unknown = JSON.parse(gunzipSync(Buffer.from(text, "base64")).toString());
  return {
    name: textAt(value, "name"),
    namespace: textAt(value, "namespace"),
    revision: Number(at(value, "version")),
    status: textAt(value, "info", "status") as ReleaseStatus,
    version: textAt(value, "chart", "metadata", "version"),
  };
}

function listReleaseSecrets(store: Store, namespace: string, name: string): readonly KubeObject[] {
  const secrets = findResource(store.resources(), "secrets");
  return secrets === undefined
    ? []
    : store
        .list(secrets, namespace)
        .filter(({ metadata: { labels } }) => labels?.["owner"] === "helm" && labels["name"] === name);
}

export const releasesOf = (store: Store, namespace: string, name: string): readonly Release[] =>
  listReleaseSecrets(store, namespace, name)
    .map(decode)
    .toSorted((a, b) => b.revision - a.revision);

export function recordRelease(store: Store, release: Release): void {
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
  for (const old of releasesOf(store, namespace, name).slice(MAX_HISTORY)) deleteRevision(store, old);
}

function deleteRevision(store: Store, { name, namespace, revision }: Release): void {
  for (const secret of listReleaseSecrets(store, namespace, name))
    if (secret.metadata.labels?.["version"] === String(revision)) store.remove(secret);
}

export function forgetReleases(store: Store, namespace: string, name: string): void {
  for (const secret of listReleaseSecrets(store, namespace, name)) store.remove(secret);
}
