/** Test cases for everyday cctl commands that go through a controller. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import { eventually } from "../harness/eventually.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";
import { type HaFleet, waitForFleetStatus, FLEET_WORKER } from "./fleet.ts";

export async function expectKubeconfigUsesVirtualIp({ cctl }: HaFleet): Promise<void> {
  const kubeconfig = await cctl("kubeconfig", "n12");
  expect([kubeconfig.exitCode, kubeconfig.stderr]).toEqual([
    0,
    expect.stringMatching(/^kubeconfig \w+ gives .* the admin role until .*\n?$/),
  ]);
  expect(kubeconfig.stdout).toContain(`server: https://${TEST_CLUSTER_VIP}:6443`);
  expect((await cctl("kubeconfig", "n12", "--server", "203.0.113.1")).stderr).toContain("is not valid for 203.0.113.1");
}

export async function expectOnlyControllersIssueTokens({ cctl, must, operator }: HaFleet): Promise<void> {
  await must("worker-config", "n11", "--name", "n99", "--to", "n99.yaml");
  await must("validate", "n99.yaml");
  const text = readFileSync(join(operator.directory, "n99.yaml"), "utf8");
  const { token } = (parse(text) as { readonly join: { readonly token: string } }).join;
  const audit = await must("audit", "n11", "--output", "json");
  expect(audit).toMatch(/worker join token \w+, valid for 1h/);
  expect(audit).not.toContain(token);
  const refused = await cctl("join-token", FLEET_WORKER);
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("is a worker")]);
}

export async function expectWorkerCordonWorks({ cctl, must, node }: HaFleet): Promise<void> {
  const controller = node("n11");
  const isCordoned = async (): Promise<boolean> =>
    (await controller.kubectl(["get", "node", FLEET_WORKER])).includes("SchedulingDisabled");
  await must("cordon", "n11", "--node", FLEET_WORKER);
  expect(await isCordoned()).toBe(true);
  await must("uncordon", "n12", "--node", FLEET_WORKER);
  expect(await isCordoned()).toBe(false);
  await controller.kubectl(["cordon", FLEET_WORKER]);
  const refused = await cctl("uncordon", "n11", "--node", FLEET_WORKER);
  expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("cordoned outside Corium")]);
  await controller.kubectl(["uncordon", FLEET_WORKER]);
}

/** Starts the pod `kept-1` on the worker, with a budget that allows no disruption. */
async function startProtectedPod({ node, lab }: HaFleet): Promise<void> {
  const controller = node("n11");
  const apply = (object: object) => controller.kubectl(["apply", "-f", "-"], JSON.stringify(object));
  // A drain refuses a pod without an owner. A ConfigMap is an owner that won't replace the pod.
  const owner = { apiVersion: "v1", kind: "ConfigMap" };
  const metadata = { name: "kept", namespace: "default" };
  await apply({ ...owner, metadata });
  const uid = await controller.kubectl(["get", "configmap", "kept", "-o", "jsonpath={.metadata.uid}"]);
  const labels = { app: "kept" };
  const ownerReferences = [{ ...owner, name: "kept", uid, controller: true }];
  const containers = [{ name: "sleep", image: WORKLOAD_IMAGE, command: ["sleep", "3600"] }];
  await apply({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...metadata, name: "kept-1", labels, ownerReferences },
    spec: { nodeName: FLEET_WORKER, terminationGracePeriodSeconds: 0, containers },
  });
  await apply({
    apiVersion: "policy/v1",
    kind: "PodDisruptionBudget",
    metadata,
    spec: { minAvailable: 1, selector: { matchLabels: labels } },
    // Kubernetes ignores this status and computes its own. The simulator keeps it.
    ...(!lab.k0s.isReal && {
      status: { disruptionsAllowed: 0, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1 },
    }),
  });
  const healthyPods = ["get", "pdb", "kept", "-o", "jsonpath={.status.currentHealthy}"];
  await eventually("the pod to run", async () => (await controller.kubectl(healthyPods)).trim() === "1");
}

export async function expectDrainRespectsBudget(fleet: HaFleet): Promise<void> {
  const controller = fleet.node("n11");
  const listPods = (): Promise<string> => controller.kubectl(["get", "pods", "-o", "name"]);
  await startProtectedPod(fleet);
  const drain = fleet.cctl("drain", "n11", "--node", FLEET_WORKER, "--yes");
  let hasEnded = false;
  void drain.then(() => (hasEnded = true));
  const message = await eventually("the drain to wait for the pod", async () => {
    if (hasEnded) return JSON.stringify(await drain);
    const reported = (await waitForFleetStatus(fleet, "n11")).operation?.message;
    return reported?.includes("kept-1") === true && reported;
  });
  expect(message).toContain("pod default/kept-1 is protected by PodDisruptionBudget default/kept");
  expect(await listPods()).toContain("kept-1");
  await controller.kubectl(["delete", "pdb", "kept"]);
  expect(await drain).toMatchObject({ exitCode: 0 });
  expect(await listPods()).not.toContain("kept-1");
  await fleet.must("uncordon", "n11", "--node", FLEET_WORKER);
}
