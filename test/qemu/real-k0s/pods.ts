/** The pods that the tests of a real k0s run. */
import { WORKLOAD_IMAGE } from "../../container/harness/workload.ts";

const metadataFor = (name: string): object => ({ name, labels: { app: name } });
const onNode = (name: string): object => ({ nodeSelector: { "kubernetes.io/hostname": name } });

/** Serves the volume over HTTP, adds a row to it every second, and records each step of its life there. */
const SHOP_SCRIPT = `httpd -p 80 -h /data
trap 'echo term >>/data/life; sleep 3; echo exit >>/data/life; exit 0' TERM
echo start >>/data/life
while :; do echo row >>/data/rows; sleep 1 & wait $!; done`;

/** Renders the Deployment, the Service and the claim `shop`. */
export function renderShop(node: string): string {
  const metadata = metadataFor("shop");
  const container = {
    name: "shop",
    image: WORKLOAD_IMAGE,
    command: ["sh", "-c", SHOP_SCRIPT],
    volumeMounts: [{ name: "data", mountPath: "/data" }],
    lifecycle: { preStop: { exec: { command: ["sh", "-c", "echo hook >>/data/life"] } } },
  };
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "shop" } }];
  const template = { metadata, spec: { ...onNode(node), containers: [container], volumes } };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Mi" } } };
  const selector = { app: "shop" };
  const items = [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim },
    { apiVersion: "v1", kind: "Service", metadata, spec: { selector, ports: [{ port: 80 }] } },
    { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: { selector: { matchLabels: selector }, template } },
  ];
  return JSON.stringify({ apiVersion: "v1", kind: "List", items });
}

export interface PodContents {
  readonly container: object;
  readonly volumes?: readonly object[];
}

/** Renders a pod without requests or limits that runs once. */
export function renderPod(name: string, node: string, { container, volumes }: PodContents): string {
  const containers = [{ name, image: WORKLOAD_IMAGE, ...container }];
  const spec = { nodeName: node, restartPolicy: "Never", terminationGracePeriodSeconds: 1, containers, volumes };
  return JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: metadataFor(name), spec });
}

export const GREEDY_COMMANDS = {
  memory: ["awk", 'BEGIN { chunk = sprintf("%1000000s", ""); while (1) kept[++count] = chunk count }'],
  // A shell exits when it cannot fork. That frees one PID, with which the outer shell starts the next one.
  pids: ["sh", "-c", "while :; do sh -c 'while :; do sleep 9999 & done' 2>/dev/null; done"],
} as const;
