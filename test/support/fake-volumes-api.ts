/** Serves PersistentVolumes, claims and pods to a fake host, as far as its kubeconfig may read them. */
import { HOSTNAME_LABEL } from "../../k0s/volumes/persistent-volumes.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host.ts";

const KUBECONFIG = `clusters: [{cluster: {server: "https://localhost:6443", certificate-authority-data: Y2E=}}]
users: [{user: {client-certificate: /k.pem, client-key: /k.pem}}]
`;

/** Builds the volume of the claim `NAMESPACE/NAME`, in the default directory. */
export function buildPersistentVolume(name: string, claim: string, node: string, phase = "Bound") {
  const [namespace = "", claimName = ""] = claim.split("/");
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }];
  return {
    metadata: { name },
    spec: {
      local: { path: `/var/lib/volumes/${name}_${namespace}_${claimName}` },
      claimRef: { namespace, name: claimName },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    },
    status: { phase },
  };
}

export function buildPodWithClaim(name: string, claim: string, isReady = false) {
  const [namespace, claimName] = claim.split("/");
  const ready = { type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: "2026-01-01T00:00:00Z" };
  return {
    metadata: { name, namespace },
    spec: { volumes: [{ configMap: {} }, { persistentVolumeClaim: { claimName } }] },
    status: { conditions: [ready] },
  };
}

export function serveVolumesApi(host: FakeHost, credentials: "admin" | "kubelet") {
  const cluster = {
    volumes: [] as ReturnType<typeof buildPersistentVolume>[],
    pods: [] as ReturnType<typeof buildPodWithClaim>[],
    isDown: false,
    requests: 0,
  };
  host.put(credentials === "admin" ? "/var/lib/k0s/pki/admin.conf" : "/var/lib/k0s/kubelet.conf", KUBECONFIG);
  host.put("/k.pem", "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n");

  function find(path: string): object | undefined {
    if (path === "/api/v1/pods") return { items: cluster.pods };
    if (path === "/api/v1/persistentvolumes") return credentials === "admin" ? { items: cluster.volumes } : undefined;
    const bound = cluster.volumes.find(
      ({ spec: { claimRef }, status }) =>
        status.phase === "Bound" &&
        path === `/api/v1/namespaces/${claimRef.namespace}/persistentvolumeclaims/${claimRef.name}`,
    );
    if (bound !== undefined) return { spec: { volumeName: bound.metadata.name, storageClassName: "corium-local" } };
    return cluster.volumes.find(({ metadata }) => path === `/api/v1/persistentvolumes/${metadata.name}`);
  }

  host.setHttp(async ({ url }) => {
    cluster.requests += 1;
    if (cluster.isDown) return fail("refused", "connection refused");
    const found = find(new URL(url).pathname);
    return ok({ url, status: found === undefined ? 403 : 200, body: Buffer.from(JSON.stringify(found ?? {})) });
  });
  return cluster;
}
