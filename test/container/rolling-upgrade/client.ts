/** A client that keeps calling the Kubernetes API and writing to a claim, both through the virtual IP. */
import { expect } from "bun:test";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import { runOnSandboxHost } from "../../../sandbox/container/process.ts";
import { until } from "../../../sandbox/until.ts";
import { writeTlsFiles } from "../cluster-file/checks.ts";
import type { Site } from "../cluster-file/site.ts";
import { WORKLOAD_IMAGE } from "../harness/workload.ts";

export const ORDERS_PORT = 30_080;
const INTERVAL_MS = 500;
/** A request that takes longer counts as lost. */
const TIMEOUT_SECONDS = 5;

/** The server responds with the order's number only after it has flushed the order to the claim. */
const SERVER = `mkdir -p /tmp/cgi-bin
cat >/tmp/cgi-bin/order <<'END'
#!/bin/sh
echo "$QUERY_STRING" | dd of=/data/orders oflag=append conv=notrunc,fsync 2>/dev/null && printf '\\r\\n%s' "$QUERY_STRING"
END
chmod +x /tmp/cgi-bin/order
ln -sf /data/orders /tmp/orders
exec httpd -f -p 80 -h /tmp`;

export function renderOrdersManifest(node: string): string {
  const [metadata, labels] = [{ name: "orders", namespace: "default" }, { app: "orders" }];
  const volumeMounts = [{ name: "data", mountPath: "/data" }];
  const pod = {
    nodeSelector: { "kubernetes.io/hostname": node },
    terminationGracePeriodSeconds: 1,
    containers: [{ name: "orders", image: WORKLOAD_IMAGE, command: ["sh", "-c", SERVER], volumeMounts }],
    volumes: [{ name: "data", persistentVolumeClaim: { claimName: "orders" } }],
  };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } };
  const deployment = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } };
  const service = { type: "NodePort", selector: labels, ports: [{ port: 80, nodePort: ORDERS_PORT }] };
  return [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim },
    { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: deployment },
    { apiVersion: "v1", kind: "Service", metadata, spec: service },
  ]
    .map((object) => `---\n${JSON.stringify(object)}\n`)
    .join("");
}

/** Runs curl on the operator's computer. Returns undefined if the request fails. */
export async function request({ lab }: Site, ...argv: readonly string[]): Promise<string | undefined> {
  const curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", String(TIMEOUT_SECONDS)];
  const { exitCode, stdout } = await runOnSandboxHost([...lab.network.enter, ...curl, ...argv]);
  return exitCode === 0 ? stdout : undefined;
}

/** Sends one request after the other until `signal`, prints how many were lost, and returns those that succeeded. */
async function keepSending(
  subject: string,
  signal: AbortSignal,
  send: (id: string) => Promise<boolean>,
): Promise<readonly string[]> {
  const succeeded: string[] = [];
  let [count, longestGapMs, lastSuccessMs] = [0, 0, performance.now()];
  for (; !signal.aborted; count += 1) {
    const id = crypto.randomUUID();
    const hasSucceeded = await send(id);
    longestGapMs = Math.max(longestGapMs, performance.now() - lastSuccessMs);
    if (hasSucceeded) [lastSuccessMs] = [performance.now(), succeeded.push(id)];
    await Bun.sleep(INTERVAL_MS);
  }
  const gap = (longestGapMs / 1000).toFixed(1);
  process.stdout.write(`${subject}: ${count - succeeded.length} of ${count} lost; the longest gap was ${gap} s\n`);
  return succeeded;
}

/** Runs `work` beside the client, and expects the claim to have every write that was acknowledged. */
export async function whileClientRuns<T>(site: Site, work: () => Promise<T>): Promise<T> {
  const [tls, orders] = [writeTlsFiles(site), `http://${TEST_CLUSTER_VIP}:${ORDERS_PORT}`];
  const callApi = async (): Promise<boolean> =>
    (await request(site, ...tls, `https://${TEST_CLUSTER_VIP}:6443/api/v1/namespaces/default`)) !== undefined;
  const order = async (id: string): Promise<boolean> => (await request(site, `${orders}/cgi-bin/order?${id}`)) === id;
  const waitUntilServed = async (): Promise<void> => {
    const isServed = async (): Promise<boolean> => (await callApi()) && (!hasPods || (await order("probe")));
    await until("the API and the claim to be served", isServed, { limitMs: 600_000, everyMs: 2000 });
  };
  // The simulator runs no pods.
  const hasPods = site.lab.k0s.isReal;
  await waitUntilServed();
  const stop = new AbortController();
  const [calls, writes] = [
    keepSending("API requests", stop.signal, callApi),
    hasPods ? keepSending("writes to the claim", stop.signal, order) : undefined,
  ];
  let result: T;
  try {
    result = await work();
    await waitUntilServed();
  } finally {
    stop.abort();
  }
  expect(await calls).not.toBeEmpty();
  if (writes === undefined) return result;
  const acknowledged = await writes;
  const stored = new Set((await until("the orders", () => request(site, `${orders}/orders`))).split("\n"));
  expect([acknowledged.length > 0, acknowledged.filter((id) => !stored.has(id))]).toEqual([true, []]);
  return result;
}
