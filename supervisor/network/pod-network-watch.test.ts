import { expect, spyOn, test } from "bun:test";
import { stringify } from "yaml";
import captured from "../../k0s/testdata/worker-config.json";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { putKubeletKubeconfig } from "../../test/support/fake-kubelet-files.ts";
import { createNodeOnLan } from "../../test/support/fake-lan.ts";

const CONFIG_PATH = "/run/k0s/kubelet/config.yaml";
const CONFIG = JSON.parse(captured.data.kubeletConfiguration) as object;
const BROKEN = ["kubernetes.default.svc.cluster.local does not resolve through the DNS Service at 10.96.0.10"];
const KUBE_PROXY = {
  metadata: {
    name: "kube-proxy-x2k4",
    namespace: "kube-system",
    ownerReferences: [{ kind: "DaemonSet", name: "kube-proxy", controller: true }],
  },
};
/** The time for a kubelet's first pods to start, and the grace period. */
const STARTUP_AND_GRACE_SECONDS = 330;

function createNodeWithPods() {
  const node = createNodeOnLan();
  const { host } = node;
  const cluster = { hasApi: true, isReady: true, isCordoned: false, hasDnsService: true, hasKubeProxy: true };
  let queries = 0;
  const probeDns = spyOn(host, "probeDns");
  /** Makes one of every `count` queries fail, or none for 0. */
  const failEvery = (count: number): void => void probeDns.mockImplementation(async () => ++queries % count !== 0);
  const putFiles = (): void => {
    putKubeletKubeconfig(host, "192.0.2.10:6443");
    host.put(CONFIG_PATH, stringify(CONFIG));
  };
  host.setHttp(async ({ url }) => {
    if (!cluster.hasApi) return fail("refused", "connection refused");
    const conditions = [{ type: "Ready", status: cluster.isReady ? "True" : "False" }];
    const body = url.includes("/nodes/")
      ? { kind: "Node", spec: { unschedulable: cluster.isCordoned }, status: { conditions } }
      : { items: cluster.hasKubeProxy ? [KUBE_PROXY] : [] };
    const status = url.endsWith("/kube-dns") && !cluster.hasDnsService ? 404 : 200;
    return ok({ url, status, body: Buffer.from(JSON.stringify(body)) });
  });
  putFiles();
  failEvery(0);
  return { ...node, cluster, probeDns, failEvery, putFiles, watch: node.startDaemon().podNetwork };
}

test("reports a name that stops resolving, after a grace period, and its return", async () => {
  const { watch, failEvery, pollFor, listEvents } = createNodeWithPods();
  await pollFor(watch, 0);
  expect(watch.watchedChecks?.()).toHaveLength(1);
  failEvery(1);
  expect(await pollFor(watch, 140)).toEqual([]);
  expect(watch.watchedChecks?.()).toEqual([]);
  expect(await pollFor(watch, 10)).toEqual(BROKEN);
  failEvery(0);
  expect(await pollFor(watch, 0)).toEqual([]);
  expect(listEvents()).toEqual([expect.stringContaining("does not resolve"), "the pod network works again"]);
});

test("reports a node that has stopped forwarding packets, although its own queries succeed", async () => {
  const { host, watch, pollFor } = createNodeWithPods();
  host.put("/proc/sys/net/ipv4/ip_forward", "0\n");
  expect(await pollFor(watch, 150)).toEqual(["the node forwards no packets, because net.ipv4.ip_forward is 0"]);
  host.put("/proc/sys/net/ipv4/ip_forward", "1\n");
  expect(await pollFor(watch, 0)).toEqual([]);
});

test("uses the kubelet's DNS server and domain", async () => {
  const { host, watch, probeDns, pollFor } = createNodeWithPods();
  await pollFor(watch, 0);
  host.put(CONFIG_PATH, stringify({ ...CONFIG, clusterDNS: ["fd21::a"], clusterDomain: "shop" }));
  await pollFor(watch, 0);
  expect(probeDns.mock.lastCall).toMatchObject([{ server: "fd21::a", name: "kubernetes.default.svc.shop" }]);
});

test("sends no request to the API server while the name resolves", async () => {
  const { host, watch, pollFor } = createNodeWithPods();
  await pollFor(watch, 60);
  expect(host.calls.filter((call) => /^(?:http|exec) /.test(call))).toHaveLength(1);
});

test.each([
  ["reports that half of the queries fail", 2, [expect.stringContaining("resolves only sometimes")]],
  ["tolerates a few lost packets", 8, []],
])("%s", async (_, count, expected) => {
  const { watch, failEvery, pollFor } = createNodeWithPods();
  await pollFor(watch, 0);
  failEvery(count);
  expect(await pollFor(watch, 200)).toEqual(expected);
});

test("gives a new node more time, and then reports a name that has never resolved", async () => {
  const { watch, failEvery, pollFor } = createNodeWithPods();
  failEvery(1);
  expect(await pollFor(watch, STARTUP_AND_GRACE_SECONDS - 10)).toEqual([]);
  expect(await pollFor(watch, 10)).toEqual(BROKEN);
});

test.each([
  ["the API server is down", { hasApi: false }],
  ["the Node is not ready", { isReady: false }],
  ["the Node is cordoned", { isCordoned: true }],
])("stays quiet and sends no query while %s", async (_, change) => {
  const { cluster, watch, probeDns, failEvery, pollFor } = createNodeWithPods();
  Object.assign(cluster, change);
  failEvery(1);
  expect(await pollFor(watch, STARTUP_AND_GRACE_SECONDS)).toEqual([]);
  expect(probeDns).not.toHaveBeenCalled();
});

test("sends no query without a kubelet's configuration", async () => {
  const { host, watch, probeDns, pollFor } = createNodeWithPods();
  host.drop(CONFIG_PATH);
  await pollFor(watch, 0);
  expect(probeDns).not.toHaveBeenCalled();
});

test.each([
  ["CoreDNS", { hasDnsService: false }],
  ["kube-proxy", { hasKubeProxy: false }],
])("a cluster without k0s's %s has a fault only if the name has resolved in it, in any boot", async (_, change) => {
  const { host, state, cluster, failEvery, putFiles, startDaemon, pollFor } = createNodeWithPods();
  const bootAndPoll = (): Promise<readonly string[]> => {
    host.boot();
    putFiles();
    return pollFor(startDaemon().podNetwork, STARTUP_AND_GRACE_SECONDS);
  };
  Object.assign(cluster, change);
  failEvery(1);
  expect(await bootAndPoll()).toEqual([]);
  failEvery(0);
  await bootAndPoll();
  failEvery(1);
  expect(await bootAndPoll()).toEqual(BROKEN);
  // The node was reset, and has joined another cluster.
  state.meta.set("in-service-at-ms", "2");
  expect(await bootAndPoll()).toEqual([]);
});
