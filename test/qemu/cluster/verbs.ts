/** What operators do with a whole cluster. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { CONTROLLERS, eventually, LONG_MS, on, operator, SLOW_MS, VIP, WORKER } from "./fleet.ts";

export function testClusterVerbs(): void {
  const [first = 0, second = 0] = CONTROLLERS;
  const file = (name: string): string => join(operator.directory, name);

  test(
    "the kubeconfig leads to the virtual address, which the certificate names; a worker's document is valid",
    async () => {
      const kubeconfig = await operator.cctl(["kubeconfig", `n${second}`], SLOW_MS);
      expect([kubeconfig.exitCode, kubeconfig.stderr]).toEqual([0, ""]);
      expect(kubeconfig.stdout).toContain(`server: https://${VIP}:6443`);
      const elsewhere = await operator.cctl(["kubeconfig", `n${second}`, "--server", "203.0.113.1"], SLOW_MS);
      expect(elsewhere.stderr).toContain("does not name 203.0.113.1");
      await operator.must(["worker-config", `n${first}`, "--name", "n99", "--to", "n99.yaml"], SLOW_MS);
      await operator.must(["validate", "n99.yaml"]);
      const { join: joins } = parse(readFileSync(file("n99.yaml"), "utf8")) as {
        readonly join: { readonly token: string };
      };
      const audit = await operator.must(["audit", `n${first}`, "--output", "json"], SLOW_MS);
      expect(audit).toContain("for a worker, 1h");
      expect(audit).not.toContain(joins.token);
      const refused = await operator.cctl(["join-token", `n${WORKER}`], SLOW_MS);
      expect([refused.exitCode, refused.stderr]).toEqual([1, expect.stringContaining("is a worker")]);
    },
    LONG_MS,
  );

  test(
    "a worker is cordoned and drained through a controller; the budget that keeps a pod is named, and nothing is forced",
    async () => {
      const node = `n${WORKER}`;
      await operator.must(["cordon", `n${first}`, "--node", node], SLOW_MS);
      expect(await on(first, `k0s kubectl get node ${node}`)).toContain("SchedulingDisabled");
      await operator.must(["uncordon", `n${second}`, "--node", node], SLOW_MS);
      expect(await on(first, `k0s kubectl get node ${node}`)).not.toContain("SchedulingDisabled");
      await on(first, `k0s kubectl cordon ${node}`);
      const theirs = await operator.cctl(["uncordon", `n${first}`, "--node", node], SLOW_MS);
      expect([theirs.exitCode, theirs.stderr]).toEqual([1, expect.stringContaining("cordoned by somebody else")]);
      await on(first, `k0s kubectl uncordon ${node}`);

      await on(first, `cat >/run/kept.yaml <<'END'\n${keptPod(node)}END\nk0s kubectl apply -f /run/kept.yaml`);
      const drain = operator.cctl(["drain", `n${first}`, "--node", node, "--yes"], LONG_MS);
      const held = "pod default/kept-1 is kept by budget default/kept";
      await eventually("the budget's name", async () =>
        (await operator.status(`n${first}`))?.operation?.message?.includes(held) === true ? held : undefined,
      );
      await on(first, "k0s kubectl delete pdb kept");
      expect((await drain).exitCode).toBe(0);
      expect(await on(first, "k0s kubectl get pods -o name")).not.toContain("kept-1");
      await operator.must(["uncordon", `n${first}`, "--node", node], SLOW_MS);
    },
    LONG_MS,
  );
}

const keptPod = (node: string): string => `apiVersion: v1
kind: Pod
metadata:
  name: kept-1
  namespace: default
  labels: { app: kept }
  ownerReferences: [{ apiVersion: apps/v1, kind: ReplicaSet, name: kept, uid: "1" }]
spec: { nodeName: ${node}, containers: [{ name: a, image: a }] }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: kept, namespace: default }
spec: { minAvailable: 1, selector: { matchLabels: { app: kept } } }
status: { disruptionsAllowed: 0, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1 }
`;
