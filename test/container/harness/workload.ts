/**
 * A small web server that serves as a test workload. Only the real k0s runs it, so its tests declare `NEEDS_REAL_PODS`.
 */
import { until } from "../../../sandbox/until.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";

/** An image bundle for the tests has to contain this image. */
export const WORKLOAD_IMAGE = "docker.io/library/busybox:1.37";
export const NEEDS_REAL_PODS = "a real k0s to run pods";

const POD_TIMEOUT_MS = 300_000;

/** Renders a Deployment and a Service, both called `name`, that respond with that name on HTTP port 80. */
export const renderWebServerManifest = (name: string, nodeName?: string): string =>
  JSON.stringify({ apiVersion: "v1", kind: "List", items: webServerObjects(name, { nodeName }) });

function webServerObjects(
  name: string,
  { nodeName, claimName }: { nodeName?: string | undefined; claimName?: string },
): readonly object[] {
  const labels = { app: name };
  const command = ["sh", "-c", `echo ${name} >/tmp/index.html && exec httpd -f -p 80 -h /tmp`];
  const volumes = claimName === undefined ? [] : [{ name: "data", persistentVolumeClaim: { claimName } }];
  const volumeMounts = volumes.map(() => ({ name: "data", mountPath: "/data" }));
  const containers = [{ name, image: WORKLOAD_IMAGE, command, volumeMounts }];
  const pod = { nodeName, terminationGracePeriodSeconds: 0, containers, volumes };
  const deployment = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } };
  return [
    { apiVersion: "apps/v1", kind: "Deployment", metadata: { name }, spec: deployment },
    { apiVersion: "v1", kind: "Service", metadata: { name }, spec: { selector: labels, ports: [{ port: 80 }] } },
  ];
}

/** Fetches the web server's page from inside the pod of `from`, through cluster DNS and the Service, until that succeeds. */
export async function fetchWebServerPage(controller: ContainerNode, name: string, from = name): Promise<string> {
  const url = `http://${name}.default.svc.cluster.local/`;
  const argv = ["exec", `deployment/${from}`, "--", "wget", "-q", "-T", "3", "-O", "-", url];
  let lastError: unknown;
  const attempt = (): Promise<string | undefined> =>
    controller.kubectl(argv).catch((error: unknown) => void (lastError = error));
  return await until(`${url} answers`, attempt, { limitMs: POD_TIMEOUT_MS, everyMs: 2000 }).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${String(lastError)}`);
  });
}

/**
 * Renders a Helm template with the web server `shop`, whose claim `shop-data` is bound to a directory on the Node
 * `nodeName`.
 */
export function renderVolumeChart(nodeName: string): string {
  const storage = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  const onNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [nodeName] }] };
  const volume = {
    ...storage,
    capacity: { storage: "1Mi" },
    hostPath: { path: "/var/shop", type: "DirectoryOrCreate" },
    nodeAffinity: { required: { nodeSelectorTerms: [onNode] } },
  };
  const claim = { ...storage, resources: { requests: { storage: "1Mi" } } };
  return [
    { apiVersion: "v1", kind: "PersistentVolume", metadata: { name: "shop-data" }, spec: volume },
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "shop-data" }, spec: claim },
    ...webServerObjects("shop", { claimName: "shop-data" }),
  ]
    .map((object) => JSON.stringify(object, undefined, 1))
    .join("\n---\n");
}
