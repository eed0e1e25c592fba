import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { type Timeline, withTimeline } from "../../test/support/timeline.ts";
import { createMissingBalancerWatcher } from "./balancer-watch.ts";

const KUBELET = `clusters: [{cluster: {server: "https://192.0.2.9:6443", certificate-authority-data: Y2E=}}]
users: [{user: {client-certificate: /k.pem, client-key: /k.pem}}]
`;
const PEM =
  "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----\n";
const BALANCER_KUBECONFIG = "/run/k0s/nllb/kubeconfig.yaml";

/** Creates a node whose k0s started before the cluster enabled node-local load balancers. */
function createNode() {
  const host = fakeHost({ files: { "/var/lib/k0s/kubelet.conf": KUBELET, "/k.pem": PEM } });
  const cluster = { isBalanced: false, asked: [] as string[] };
  host.setHttp(async ({ url }) => {
    cluster.asked.push(url);
    const setting = { enabled: cluster.isBalanced, type: "EnvoyProxy" };
    const data = { kubeletConfiguration: "{}", nodeLocalLoadBalancing: JSON.stringify(setting) };
    return ok({ url, status: 200, body: new TextEncoder().encode(JSON.stringify({ kind: "ConfigMap", data })) });
  });
  return { host, cluster };
}

async function runWatch(
  { host }: ReturnType<typeof createNode>,
  plan: Timeline,
  unit: "k0sworker" | "k0scontroller" = "k0sworker",
) {
  const state = createInMemoryState();
  recordBaseline(state, "role: worker\n");
  const ending = new AbortController();
  const watcher = createMissingBalancerWatcher({
    host: withTimeline(host, [...plan, [plan.at(-1)?.[0] ?? 0, () => ending.abort()]]),
    state,
    node: () => ({ unit }),
    memoryPath: "/run/corium/balancer.json",
    emit: (line) => {
      throw new Error(line);
    },
  });
  await watcher.watch(ending.signal);
  return {
    healthProblems: asChecksWithFixes(watcher.healthProblems()),
    events: state.events.last().map(({ message }) => message),
  };
}

test("reports once that a running k0s lacks the load balancer that the cluster has since enabled", async () => {
  const machine = createNode();
  const before = await runWatch(machine, [[300, () => undefined]]);
  expect(before).toEqual({ healthProblems: [], events: [] });
  expect(machine.cluster.asked[0]).toBe(
    "https://192.0.2.9:6443/api/v1/namespaces/kube-system/configmaps/worker-config-default-1.36",
  );
  machine.cluster.isBalanced = true;
  const after = await runWatch(machine, [[300, () => undefined]]);
  expect(after.events).toHaveLength(1);
  expect(after.events[0]).toContain("`cctl restart NODE k0sworker`");
  expect(after.healthProblems).toEqual([{ name: "load balancer", message: after.events[0] ?? "" }]);
  // A restarted daemon does not report it again, and a restarted k0s has a balancer.
  const restarted = await runWatch(machine, [[90, () => machine.host.put(BALANCER_KUBECONFIG, "")], [300, () => undefined]]); // prettier-ignore
  expect(restarted).toEqual({ healthProblems: [], events: [] });
});

test("advises restarting controllers one at a time, and ignores a node that is just starting", async () => {
  const machine = createNode();
  machine.cluster.isBalanced = true;
  expect((await runWatch(machine, [[300, () => undefined]], "k0scontroller")).events.join()).toContain(
    "one controller at a time",
  );
  const starting = createNode();
  starting.cluster.isBalanced = true;
  const result = await runWatch(starting, [[30, () => starting.host.put(BALANCER_KUBECONFIG, "")], [300, () => undefined]]); // prettier-ignore
  expect(result).toEqual({ healthProblems: [], events: [] });
});

test("reports nothing for a failed request, an unexpected response or a node without a kubelet", async () => {
  for (const [status, body] of [
    [404, "{}"],
    [200, "<html>"],
    [200, '{"data":{"nodeLocalLoadBalancing":"{"}}'],
  ] as const) {
    const machine = createNode();
    machine.host.setHttp(async ({ url }) => ok({ url, status, body: new TextEncoder().encode(body) }));
    expect(await runWatch(machine, [[300, () => undefined]])).toEqual({ healthProblems: [], events: [] });
  }
  const without = createNode();
  without.host.drop("/var/lib/k0s/kubelet.conf");
  expect(await runWatch(without, [[300, () => undefined]])).toEqual({ healthProblems: [], events: [] });
  expect(without.cluster.asked).toEqual([]);
});
