/** Builders for the objects that the tests create. There is no kubelet, so the tests set their status themselves. */
import type { KubernetesTestCluster } from "./cluster.ts";

export const TEST_NAMESPACE = "shop";

const meta = (name: string, more: object = {}): object => ({ name, namespace: TEST_NAMESPACE, ...more });
const template = (app: string): object => ({
  metadata: { labels: { app } },
  spec: { containers: [{ name: "main", image: "none" }] },
});

export const makeNodeObject = (name: string): object => ({ apiVersion: "v1", kind: "Node", metadata: { name } });
export const testNamespaceObject = { apiVersion: "v1", kind: "Namespace", metadata: { name: TEST_NAMESPACE } };

const owner = (kind: "ReplicaSet" | "DaemonSet", app: string): object => ({
  apiVersion: "apps/v1",
  kind,
  metadata: meta(app),
  spec: { selector: { matchLabels: { app } }, template: template(app), ...(kind === "ReplicaSet" && { replicas: 0 }) },
});

export const makeDisruptionBudget = (name: string, app: string, minAvailable: number): object => ({
  apiVersion: "policy/v1",
  kind: "PodDisruptionBudget",
  metadata: meta(name),
  spec: { minAvailable, selector: { matchLabels: { app } } },
});

export interface TestPodOptions {
  /** The kind of the pod's controller. A pod without one would not be recreated elsewhere. */
  readonly owner?: "ReplicaSet" | "DaemonSet";
  readonly hasScratch?: boolean;
  /**
   * The termination grace period, 0 by default. With a longer one the pod lingers, because there is no kubelet to stop
   * it.
   */
  readonly graceSeconds?: number;
}

/** Creates a pod and sets its status to running and ready. */
export async function createRunningPod(
  cluster: KubernetesTestCluster,
  { name, on, app }: { readonly name: string; readonly on: string; readonly app: string },
  options: TestPodOptions = {},
): Promise<void> {
  const owners: object[] = [];
  if (options.owner !== undefined) {
    await cluster.apply(owner(options.owner, app));
    const found = await cluster.kubectl(
      "get",
      options.owner,
      app,
      "-n",
      TEST_NAMESPACE,
      "-o",
      "jsonpath={.metadata.uid}",
    );
    owners.push({ apiVersion: "apps/v1", kind: options.owner, name: app, uid: found.stdout, controller: true });
  }
  await cluster.apply({
    apiVersion: "v1",
    kind: "Pod",
    metadata: meta(name, { labels: { app }, ownerReferences: owners }),
    spec: {
      nodeName: on,
      terminationGracePeriodSeconds: options.graceSeconds ?? 0,
      volumes: options.hasScratch === true ? [{ name: "scratch", emptyDir: {} }] : [],
      containers: [{ name: "main", image: "none" }],
    },
  });
  const status = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] };
  await cluster.patchStatus("pod", name, status, TEST_NAMESPACE);
}
