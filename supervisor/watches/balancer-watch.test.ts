import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { memoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { type Timeline, withTimeline } from "../../test/support/timeline.ts";
import { balancerWatcher } from "./balancer-watch.ts";

const KUBELET = `clusters: [{cluster: {server: "https://192.0.2.9:6443", certificate-authority-data: Y2E=}}]
users: [{user: {client-certificate: /k.pem, client-key: /k.pem}}]
`;
const PEM =
  "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----\n";
const OWN = "/run/k0s/nllb/kubeconfig.yaml";

/** A node whose k0s was started when its cluster had no balancers. */
function node() {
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

async function watched(
  { host }: ReturnType<typeof node>,
  plan: Timeline,
  unit: "k0sworker" | "k0scontroller" = "k0sworker",
) {
  const state = memoryState();
  recordBaseline(state, "role: worker\n");
  const ending = new AbortController();
  const watcher = balancerWatcher({
    host: withTimeline(host, [...plan, [plan.at(-1)?.[0] ?? 0, () => ending.abort()]]),
    state,
    node: () => ({ unit }),
    memoryPath: "/run/corium/balancer.json",
    say: (line) => {
      throw new Error(line);
    },
  });
  await watcher.watch(ending.signal);
  return { troubles: watcher.troubles(), events: state.events.last().map(({ message }) => message) };
}

test("controllers that were upgraded gave each node a load balancer, and a k0s that ran already had none: nobody was told", async () => {
  const of = node();
  const before = await watched(of, [[300, () => undefined]]);
  expect(before).toEqual({ troubles: [], events: [] });
  expect(of.cluster.asked[0]).toBe(
    "https://192.0.2.9:6443/api/v1/namespaces/kube-system/configmaps/worker-config-default-1.36",
  );
  of.cluster.isBalanced = true;
  const after = await watched(of, [[300, () => undefined]]);
  expect(after.events).toHaveLength(1);
  expect(after.events[0]).toContain("`cctl restart NODE k0sworker`");
  expect(after.troubles).toEqual([{ name: "load balancer", message: after.events[0] ?? "" }]);
  // A daemon that is started again does not tell it twice, and k0s that is started again has one.
  const restarted = await watched(of, [[90, () => of.host.put(OWN, "")], [300, () => undefined]]); // prettier-ignore
  expect(restarted).toEqual({ troubles: [], events: [] });
});

test("controllers are restarted one after another; one that is only just starting is not told", async () => {
  const of = node();
  of.cluster.isBalanced = true;
  expect((await watched(of, [[300, () => undefined]], "k0scontroller")).events.join()).toContain(
    "one controller after another",
  );
  const starting = node();
  starting.cluster.isBalanced = true;
  const told = await watched(starting, [[30, () => starting.host.put(OWN, "")], [300, () => undefined]]); // prettier-ignore
  expect(told).toEqual({ troubles: [], events: [] });
});

test("no answer, another answer, no kubelet: nothing is said", async () => {
  for (const [status, body] of [
    [404, "{}"],
    [200, "<html>"],
    [200, '{"data":{"nodeLocalLoadBalancing":"{"}}'],
  ] as const) {
    const of = node();
    of.host.setHttp(async ({ url }) => ok({ url, status, body: new TextEncoder().encode(body) }));
    expect(await watched(of, [[300, () => undefined]])).toEqual({ troubles: [], events: [] });
  }
  const without = node();
  without.host.drop("/var/lib/k0s/kubelet.conf");
  expect(await watched(without, [[300, () => undefined]])).toEqual({ troubles: [], events: [] });
  expect(without.cluster.asked).toEqual([]);
});
