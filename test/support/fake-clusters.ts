/** Fakes the API servers of several controllers, which may belong to different clusters. */
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host.ts";
import { FAKE_KUBECONFIG } from "./fake-nodes-api.ts";

/** The metadata of a cluster's kube-system namespace. */
export interface FakeCluster {
  readonly uid: string;
  readonly creationTimestamp: string;
}

export const ORIGINAL_CLUSTER: FakeCluster = { uid: "original", creationTimestamp: "2026-01-01T10:00:00Z" };
export const NEWER_CLUSTER: FakeCluster = { uid: "newer", creationTimestamp: "2026-03-01T10:00:00Z" };

/** `clusters` maps a host in a URL to the cluster that responds there. The key `own` is the node's own API server. */
export function serveClusters(host: FakeHost, clusters: () => Readonly<Record<string, FakeCluster | undefined>>): void {
  host.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  host.setHttp(async ({ url }) => {
    const { hostname, port } = new URL(url);
    const metadata = port === "6443" ? clusters()[hostname === "api.example.net" ? "own" : hostname] : undefined;
    if (metadata === undefined) return fail("refused", "connection refused");
    return ok({ status: 200, url, body: Buffer.from(JSON.stringify({ metadata })) });
  });
}
