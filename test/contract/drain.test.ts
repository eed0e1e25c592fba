// budget: 120 s
/** Tests cordon and drain through kubectl, covering the output and objects that Corium parses. */
import { afterEach, describe, expect } from "bun:test";
import { parse, stringify } from "yaml";
import { parseBlockingBudgets, parseDrainResult, parseClusterNodes } from "../../k0s/nodes/parse.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { createK0sUnderTest, type K0sUnderTest, type K0sCommandResult } from "./program.ts";

const CONFIG = "/etc/k0s/k0s.yaml";
let k0s: K0sUnderTest;

afterEach(() => k0s.dispose());

async function start(): Promise<void> {
  k0s = await createK0sUnderTest();
  const config = parse((await k0s.run(["config", "create"])).stdout) as { readonly spec: { readonly api: object } };
  Object.assign(config.spec.api, { port: await findFreePort(), k0sApiPort: await findFreePort() });
  k0s.write(CONFIG, stringify(config));
  k0s.start(["controller", "--config", CONFIG, "--ignore-pre-flight-checks"]);
  await until("k0s status answers", async () => (await k0s.run(["status"])).exitCode === 0);
}

const kubectl = (...argv: readonly string[]): Promise<K0sCommandResult> =>
  k0s.run(["kubectl", ...argv], { timeoutMs: 60_000 });

async function apply(...objects: readonly object[]): Promise<void> {
  k0s.write("/objects.yaml", objects.map((object) => stringify(object)).join("---\n"));
  const result = await kubectl("apply", "-f", k0s.host("/objects.yaml"));
  if (result.exitCode !== 0) throw new Error(result.stderr);
}

const node = (name: string): object => ({ apiVersion: "v1", kind: "Node", metadata: { name } });
const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
const pod = (name: string, owner?: string, volumes: readonly object[] = []): object => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: {
    name,
    namespace: "shop",
    labels: { app: "web" },
    ...(owner === undefined
      ? {}
      : { ownerReferences: [{ kind: owner, name: "web", apiVersion: "apps/v1", uid: "1" }] }),
  },
  spec: { nodeName: "w1", volumes, containers: [{ name: "a", image: "a" }] },
});
const budget = (disruptionsAllowed: number): object => ({
  apiVersion: "policy/v1",
  kind: "PodDisruptionBudget",
  metadata: { name: "web", namespace: "shop" },
  spec: { selector: { matchLabels: { app: "web" } }, minAvailable: 1 },
  status: { disruptionsAllowed, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1 },
});
const nodes = async (): Promise<ReturnType<typeof parseClusterNodes>> =>
  parseClusterNodes((await kubectl("get", "nodes", "-o", "json")).stdout);
const drain = (): Promise<K0sCommandResult> =>
  kubectl("drain", "w1", "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=6s");

// Only the simulator accepts pods without a scheduler or kubelet, and a hand-written PodDisruptionBudget status.
describe("a simulated node", () => {
  testNeeding(
    ["the stand-in"],
    "is cordoned and uncordoned, by kubectl cordon and by a patch with an annotation",
    async () => {
      await start();
      await apply(node("w1"));
      expect((await kubectl("cordon", "w1")).stdout).toBe("node/w1 cordoned\n");
      expect((await kubectl("cordon", "w1")).stdout).toBe("node/w1 already cordoned\n");
      expect(await nodes()).toMatchObject([{ name: "w1", isCordoned: true, isOurs: false }]);
      expect((await kubectl("uncordon", "w1")).stdout).toBe("node/w1 uncordoned\n");
      const noted = {
        metadata: { annotations: { "corium/cordoned-by": "operator ann" } },
        spec: { unschedulable: true },
      };
      await kubectl("patch", "node", "w1", "--type", "merge", "-p", JSON.stringify(noted));
      expect(await nodes()).toMatchObject([{ isCordoned: true, isOurs: true }]);
      const undone = { metadata: { annotations: { "corium/cordoned-by": null } }, spec: { unschedulable: null } };
      await kubectl("patch", "node", "w1", "--type", "merge", "-p", JSON.stringify(undone));
      expect(await nodes()).toMatchObject([{ isCordoned: false, isOurs: false }]);
      const none = await kubectl("cordon", "w9");
      expect([none.exitCode, none.stderr]).toEqual([1, 'Error from server (NotFound): nodes "w9" not found\n']);
    },
    90_000,
  );

  testNeeding(
    ["the stand-in"],
    "is drained: ReplicaSet pods are evicted and DaemonSet pods stay",
    async () => {
      await start();
      await apply(
        node("w1"),
        namespace,
        pod("web-1", "ReplicaSet", [{ name: "t", emptyDir: {} }]),
        pod("agent", "DaemonSet"),
      );
      const bare = await kubectl("drain", "w1");
      expect([bare.exitCode, parseDrainResult(bare).kind]).toEqual([1, "refused"]);
      const result = await drain();
      expect([result.exitCode, parseDrainResult(result)]).toEqual([0, { kind: "drained" }]);
      expect(result.stdout).toContain("pod/web-1 evicted\nnode/w1 drained\n");
      expect(result.stderr).toBe("Warning: ignoring DaemonSet-managed Pods: shop/agent\n");
      expect((await kubectl("get", "pods", "-n", "shop", "-o", "name")).stdout).toBe("pod/agent\n");
      expect(await nodes()).toMatchObject([{ isCordoned: true }]);
    },
    90_000,
  );

  testNeeding(
    ["the stand-in"],
    "keeps a pod that a disruption budget protects, and a pod without an owner",
    async () => {
      await start();
      await apply(node("w1"), namespace, pod("web-1", "ReplicaSet"), budget(0));
      const blocked = await drain();
      expect(parseDrainResult(blocked)).toMatchObject({
        kind: "blocked",
        pods: [{ namespace: "shop", name: "web-1" }],
      });
      expect(
        parseBlockingBudgets((await kubectl("get", "poddisruptionbudgets", "-A", "-o", "json")).stdout),
      ).toMatchObject([{ namespace: "shop", name: "web" }]);
      await apply(budget(1), pod("naked"));
      expect(parseDrainResult(await drain())).toEqual({
        kind: "refused",
        message: "Pods that declare no controller: shop/naked",
        hint: expect.any(String),
      });
      await kubectl("delete", "pod", "naked", "-n", "shop");
      expect(parseDrainResult(await drain())).toEqual({ kind: "drained" });
    },
    90_000,
  );
});
