// budget: 180 s
/** Tests cordoning and draining against a real API server and its disruption controller. */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { drainNode, readClusterNodes, setNodeCordon } from "../../k0s/nodes/drain.ts";
import type { ClusterNode } from "../../k0s/nodes/model.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { KUBERNETES_BINARIES, type KubernetesTestCluster, startKubernetesTestCluster } from "./cluster.ts";
import {
  makeDisruptionBudget,
  testNamespaceObject,
  TEST_NAMESPACE,
  makeNodeObject,
  createRunningPod,
} from "./objects.ts";

let cluster: KubernetesTestCluster;

beforeAll(async () => {
  if (!KUBERNETES_BINARIES.every(isPrerequisiteMet)) return;
  cluster = await startKubernetesTestCluster();
  await cluster.apply(testNamespaceObject, ...["w1", "w2", "w3", "w4", "w5"].map(makeNodeObject));
}, 120_000);
afterAll(() => cluster?.stop());

async function find(name: string): Promise<ClusterNode | undefined> {
  const nodes = await readClusterNodes(cluster.host);
  return nodes.ok ? nodes.value.find((each) => each.name === name) : undefined;
}

const silent = (): void => undefined;

describe("a node", () => {
  testNeeding(KUBERNETES_BINARIES, "is ready once its kubelet reports it", async () => {
    expect(await find("w1")).toEqual({ name: "w1", isReady: false, isCordoned: false, isOurs: false });
    await cluster.patchStatus("node", "w1", { conditions: [{ type: "Ready", status: "True" }] });
    expect(await find("w1")).toMatchObject({ isReady: true });
  });

  testNeeding(
    KUBERNETES_BINARIES,
    "is cordoned with an annotation of who did it, which uncordoning removes",
    async () => {
      expect(await setNodeCordon(cluster.host, "w1", "operator ann")).toMatchObject({ ok: true });
      expect(await find("w1")).toMatchObject({ isCordoned: true, isOurs: true });
      expect(await setNodeCordon(cluster.host, "w1", undefined)).toMatchObject({ ok: true });
      expect(await find("w1")).toMatchObject({ isCordoned: false, isOurs: false });
      await cluster.kubectl("cordon", "w1");
      expect(await find("w1")).toMatchObject({ isCordoned: true, isOurs: false });
    },
  );

  testNeeding(KUBERNETES_BINARIES, "that does not exist can be neither cordoned nor drained", async () => {
    const cordoned = await setNodeCordon(cluster.host, "w9", "operator ann");
    expect(cordoned).toMatchObject({ error: { message: expect.stringContaining('nodes "w9" not found') } });
    const drained = await drainNode({ host: cluster.host, report: silent }, "w9");
    expect(drained).toMatchObject({ error: { code: "no-node" } });
  });
});

describe("a drain", () => {
  testNeeding(
    KUBERNETES_BINARIES,
    "reports blocking budgets and slow pods, and finishes when they are gone",
    async () => {
      await cluster.apply(makeDisruptionBudget("web", "web", 1));
      await createRunningPod(
        cluster,
        { name: "web-1", on: "w2", app: "web" },
        { owner: "ReplicaSet", hasScratch: true },
      );
      await createRunningPod(
        cluster,
        { name: "slow-1", on: "w2", app: "slow" },
        { owner: "ReplicaSet", graceSeconds: 600 },
      );
      await createRunningPod(cluster, { name: "agent-1", on: "w2", app: "agent" }, { owner: "DaemonSet" });
      const reports: string[] = [];
      const drained = await drainNode(
        {
          host: cluster.host,
          report: (message) => {
            reports.push(message);
            // Act as the operator and the kubelet would, on the first report only. Later reports would show why that
            // did not help.
            if (reports.length > 1) return;
            void cluster.apply(makeDisruptionBudget("web", "web", 0));
            void cluster.kubectl("delete", "pod", "slow-1", "-n", TEST_NAMESPACE, "--force", "--grace-period=0");
          },
        },
        "w2",
      );
      expect(drained).toMatchObject({ ok: true });
      expect(reports[0]).toContain(
        `pod ${TEST_NAMESPACE}/web-1 is protected by PodDisruptionBudget ${TEST_NAMESPACE}/web (1 of 1 healthy, 1 required)`,
      );
      expect(reports[0]).toContain(`pod ${TEST_NAMESPACE}/slow-1 has not terminated yet`);
      expect(reports[0]).toContain("the kubelet of w2 is not ready");
      const left = await cluster.kubectl("get", "pods", "-n", TEST_NAMESPACE, "-o", "name");
      expect(left.stdout).toBe("pod/agent-1\n");
    },
    120_000,
  );

  testNeeding(
    KUBERNETES_BINARIES,
    "reports an admission policy that forbids an eviction, and continues once it is removed",
    async () => {
      const policy = { name: "db-moves-itself" };
      const group = "admissionregistration.k8s.io/v1";
      const evictions = { apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["pods/eviction"] };
      await cluster.apply(
        {
          apiVersion: group,
          kind: "ValidatingAdmissionPolicy",
          metadata: policy,
          spec: {
            matchConstraints: { resourceRules: [evictions] },
            validations: [{ expression: "request.name != 'db-0'", message: "the database moves by itself" }],
          },
        },
        {
          apiVersion: group,
          kind: "ValidatingAdmissionPolicyBinding",
          metadata: policy,
          spec: { policyName: policy.name, validationActions: ["Deny"] },
        },
      );
      await createRunningPod(cluster, { name: "db-0", on: "w5", app: "db" }, { owner: "ReplicaSet" });
      await until("the policy to count", async () => {
        const tried = await cluster.kubectl("drain", "w5", "--dry-run=server");
        return tried.exitCode !== 0;
      });
      const reports: string[] = [];
      const report = (message: string): void => {
        reports.push(message);
        if (reports.length === 1) void cluster.kubectl("delete", "validatingadmissionpolicybinding", policy.name);
      };
      expect(await drainNode({ host: cluster.host, report }, "w5")).toMatchObject({ ok: true });
      expect(reports[0]).toContain(`pod ${TEST_NAMESPACE}/db-0 cannot be evicted: `);
      expect(reports[0]).toContain("the database moves by itself");
    },
  );

  testNeeding(KUBERNETES_BINARIES, "refuses and names a pod that has no controller", async () => {
    await createRunningPod(cluster, { name: "naked", on: "w3", app: "naked" });
    expect(await drainNode({ host: cluster.host, report: silent }, "w3")).toMatchObject({
      error: {
        code: "drain-refused",
        message: `cannot drain w3: Pods that declare no controller: ${TEST_NAMESPACE}/naked`,
      },
    });
  });

  testNeeding(KUBERNETES_BINARIES, "refuses immediately for a pod that two budgets select", async () => {
    await cluster.apply(makeDisruptionBudget("one", "twice", 0), makeDisruptionBudget("two", "twice", 0));
    await createRunningPod(cluster, { name: "twice-1", on: "w4", app: "twice" }, { owner: "ReplicaSet" });
    expect(await drainNode({ host: cluster.host, report: silent }, "w4")).toMatchObject({
      error: { code: "drain-refused", message: expect.stringContaining(`${TEST_NAMESPACE}/twice-1`) },
    });
  });
});
