// budget: 180 s
/** The turns of upgrade timers, against a real API server. */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readLease, takeLease } from "../../k0s/cluster/lease.ts";
import { readNodes } from "../../k0s/nodes/drain.ts";
import { ok } from "../../kit/result.ts";
import { memoryState } from "../../state/open.ts";
import type { TimerPorts } from "../../supervisor/automatic/model.ts";
import { finishTurn, takeTurn } from "../../supervisor/automatic/turn.ts";
import { isMet, testNeeding } from "../runner/needs.ts";
import { makeDocument } from "../support/document-fixture.ts";
import { until } from "../support/until.ts";
import { KUBERNETES, type Kubernetes, startKubernetes } from "./cluster.ts";
import { namespace, NAMESPACE, node, runPod } from "./objects.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const NAMES = ["c1", "c2", "c3"];
const folder = mkdtempSync(join(tmpdir(), "corium-turns-"));
let cluster: Kubernetes;

beforeAll(async () => {
  if (!KUBERNETES.every(isMet)) return;
  cluster = await startKubernetes();
  await until("kube-system", async () => (await cluster.kubectl("get", "ns", "kube-system")).exitCode === 0);
  await cluster.apply(namespace, ...NAMES.map(node));
  for (const name of NAMES) {
    await cluster.patchStatus("node", name, { conditions: [{ type: "Ready", status: "True" }] });
    await runPod(cluster, { name: `web-${name}`, on: name, app: "web" }, { owner: "ReplicaSet" });
  }
}, 120_000);
afterAll(async () => {
  await cluster?.stop();
  rmSync(folder, { recursive: true });
});

async function cordoned(): Promise<readonly string[]> {
  const nodes = await readNodes(cluster.host);
  if (!nodes.ok) throw new Error(nodes.error.message);
  return nodes.value.flatMap(({ name, isCordoned }) => (isCordoned ? name : []));
}

testNeeding(
  KUBERNETES,
  "of three timers that fire at once, one at a time is drained, and each gets its turn",
  async () => {
    const document = makeDocument({ role: "controller+worker" });
    const { signal } = new AbortController();
    const portsOf = (name: string): TimerPorts => {
      return {
        host: cluster.host,
        state: memoryState(),
        paths: { stateDir: join(folder, name) },
        version: "1",
        signal,
      };
    };
    const waiting = new Map(NAMES.map((name) => [name, portsOf(name)]));
    while (waiting.size > 0) {
      const timers = [...waiting];
      const turns = await Promise.all(timers.map(([name, ports]) => takeTurn(ports, document, name)));
      const ends = turns.map((turn) => (turn.ok ? "goes" : turn.error.reason));
      expect(ends.toSorted()).toEqual(["goes", ...timers.slice(1).map(() => "lease" as const)]);
      const [name = "", ports] = timers[ends.indexOf("goes")] ?? [];
      waiting.delete(name);
      // One that lost the race gives back nothing of the winner's.
      for (const other of waiting.values()) await finishTurn(other);
      expect(await readLease(cluster.host)).toMatchObject({ value: { holder: `the timer of ${name}` } });
      expect(await cordoned()).toEqual([name]);
      const pods = await cluster.kubectl("get", "pods", "-n", NAMESPACE, "-o", "jsonpath={.items[*].spec.nodeName}");
      expect(pods.stdout).toBe([...waiting.keys()].join(" "));
      if (ports !== undefined) await finishTurn(ports);
      expect([await cordoned(), await readLease(cluster.host)]).toEqual([[], ok(undefined)]);
    }
  },
);

testNeeding(KUBERNETES, "no role would let a worker take the Lease, which is why it starts no release", async () => {
  const worker = cluster.hostWith(
    await cluster.kubeconfig({ commonName: "system:node:c1", organization: "system:nodes" }),
  );
  const system = ["-n", "kube-system"];
  await cluster.kubectl("create", "role", "turns", ...system, "--resource=leases", "--verb=get,create,patch");
  await cluster.kubectl("create", "rolebinding", "turns", ...system, "--role=turns", "--group=system:nodes");
  await until("the role counts", async () => (await readLease(worker)).ok);
  const refused = await takeLease(worker, "the timer of c1", 60);
  expect(refused).toMatchObject({ error: { message: expect.stringContaining("can only access leases in") } });
});
