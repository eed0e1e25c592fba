// budget: 900 s
/**
 * Tests what Corium uses of a real controller besides k0s's commands: etcd's ports, files in the data directory and
 * k0s's own objects. None of these is a documented interface, so any k0s release may change them.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { parse } from "yaml";
import { ETCD_DATABASE_PATH } from "../../k0s/backup.ts";
import { isNodeLocalLbEnabled } from "../../k0s/balancer.ts";
import { requestLocalEtcd } from "../../k0s/cluster/etcd-gateway.ts";
import { isEtcdPeerPortOpen, probeEtcdPeers, readOwnEtcdPeerAddress } from "../../k0s/cluster/etcd-peers.ts";
import { parseControllerHeartbeats, parseK0sLeader } from "../../k0s/cluster/parse.ts";
import { formatEtcdPeerUrl, listEtcdMembersWithIds, setEtcdPeerAddress } from "../../k0s/cluster/peer-url.ts";
import { compactEtcd, defragmentEtcd, disarmEtcdAlarms, readEtcdStatus } from "../../k0s/datastore/etcd-maintenance.ts";
import { ADMIN_KUBECONFIG_PATH, K0S_CONFIG_PATH, K0S_DATA_DIR, K0S_MANIFESTS_DIR } from "../../k0s/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { until } from "../../sandbox/until.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { createRootedFiles, createRootedLargeFiles } from "./node.ts";
import { createK0sUnderTest, type K0sProcess, type K0sUnderTest } from "./program.ts";

setDefaultTimeout(600_000);

const NEEDS = ["a real k0s", "root"];
const WAIT = { limitMs: 300_000, everyMs: 1_000 };
const NAME = hostname().toLowerCase();

let k0s: K0sUnderTest;
let host: Host;
let controller: K0sProcess;
let version: string;

async function get(...argv: readonly string[]): Promise<string> {
  if (Bun.peek.status(controller.exited) !== "pending")
    throw new Error(`k0s has exited: ${(await controller.log()).slice(-500)}`);
  return (await k0s.run(["kubectl", "get", ...argv])).stdout;
}

async function start(): Promise<void> {
  const flags = ["--ignore-pre-flight-checks", "--disable-components", "update-prober"];
  controller = k0s.start(["controller", "--config", K0S_CONFIG_PATH, ...flags]);
  await until("the API server is ready", async () => (await get("--raw", "/readyz")) === "ok", WAIT);
}

beforeAll(async () => {
  if (!NEEDS.every((need) => isPrerequisiteMet(need))) return;
  k0s = await createK0sUnderTest();
  host = { ...createRealHost(), files: createRootedFiles(k0s), large: createRootedLargeFiles(k0s) };
  version = (await k0s.run(["version"])).stdout.trim();
  k0s.write(K0S_CONFIG_PATH, "spec: {storage: {type: etcd}, telemetry: {enabled: false}}\n");
  await start();
});
afterAll(() => k0s?.dispose());

describe("k0s's objects", () => {
  testNeeding(NEEDS, "Leases name the leader and each controller that is alive", async () => {
    const readLeases = () => get("leases", "-n", "kube-node-lease", "-o", "json");
    expect(await until("a leader", async () => parseK0sLeader(await readLeases()), WAIT)).toBe(NAME);
    expect([...parseControllerHeartbeats(await readLeases()).keys()]).toEqual([NAME]);
  });
  testNeeding(NEEDS, "the workers' ConfigMap is named after the minor version, and lists the controllers", async () => {
    const isEnabled = () => isNodeLocalLbEnabled(host, version, ADMIN_KUBECONFIG_PATH);
    await until("the ConfigMap", async () => (await isEnabled()) === false, WAIT);
    const name = `worker-config-default-${/\d+\.\d+/.exec(version)?.[0]}`;
    const read = () => get("configmap", name, "-n", "kube-system", "-o", "jsonpath={.data.apiServerAddresses}");
    // k0s may write the ConfigMap before it knows any address.
    await until("one controller's address", async () => /^\["[^"]+:6443"\]$/.test(await read()), WAIT);
  });
  testNeeding(NEEDS, "each controller has an EtcdMember with its peer address", async () => {
    const members = "jsonpath={.items[*].metadata.name} {.items[*].status.peerAddress}";
    const expected = `${NAME} ${await readOwnEtcdPeerAddress(host)}`;
    const path = "etcdmembers.v1beta1.etcd.k0sproject.io";
    await until(`the EtcdMember ${expected}`, async () => (await get(path, "-o", members)) === expected, WAIT);
  });
  testNeeding(NEEDS, "an applied object has its manifest in an annotation", async () => {
    const manifest = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a", namespace: "default" } };
    k0s.write(`${K0S_MANIFESTS_DIR}/site/a.yaml`, JSON.stringify(manifest));
    const path = "jsonpath={.metadata.annotations.k0s\\.k0sproject\\.io/last-applied-configuration}";
    const read = async () => (await get("configmap", "a", "-n", "default", "-o", path)) || undefined;
    expect(parse(await until("the annotation", read, WAIT))).toEqual(manifest);
  });
});

// These cases come after those above, because the alarm makes k0s's own writes fail for a moment.
describe("etcd", () => {
  testNeeding(NEEDS, "reports its size and quota on 127.0.0.1:2379 to the API server's certificate", async () => {
    expect(await readEtcdStatus(host)).toMatchObject({ value: { isLeader: true, quotaBytes: 2 ** 31, alarms: [] } });
    expect(existsSync(k0s.host(ETCD_DATABASE_PATH))).toBe(true);
  });
  testNeeding(NEEDS, "compacts and defragments through its JSON gateway", async () => {
    expect(await compactEtcd(host)).toMatchObject({ ok: true });
    expect(await defragmentEtcd(host)).toMatchObject({ ok: true });
  });
  testNeeding(NEEDS, "names an alarm and its member in its status, and disarms it", async () => {
    const before = await readEtcdStatus(host);
    const memberId = before.ok ? before.value.memberId : "";
    const post = JSON.stringify({ action: "ACTIVATE", memberID: memberId, alarm: "NOSPACE" });
    expect(await requestLocalEtcd(host, "alarm", "/v3/maintenance/alarm", { post })).toMatchObject({ ok: true });
    const alarms = [{ memberId, name: "NOSPACE" }];
    const [armed, disarmed] = [await readEtcdStatus(host), await disarmEtcdAlarms(host, alarms)];
    expect([armed, disarmed]).toMatchObject([{ value: { alarms } }, { ok: true }]);
    expect(await readEtcdStatus(host)).toMatchObject({ value: { alarms: [] } });
  });
  testNeeding(NEEDS, "lists its members on the peer port, at the address in the peer certificate", async () => {
    const address = (await readOwnEtcdPeerAddress(host)) ?? "";
    expect(await probeEtcdPeers(host, address)).toMatchObject({ value: [{ name: hostname(), address }] });
    expect(await isEtcdPeerPortOpen(host, formatEtcdPeerUrl(address))).toBe(true);
  });
  testNeeding(NEEDS, "changes a member's peer URL through its JSON gateway", async () => {
    for (const address of ["127.0.0.2", (await readOwnEtcdPeerAddress(host)) ?? ""]) {
      expect(await setEtcdPeerAddress(host, address)).toMatchObject({ ok: true });
      const members = [{ url: formatEtcdPeerUrl(address) }];
      expect(await listEtcdMembersWithIds(host)).toMatchObject({ value: { members } });
    }
  });
});

testNeeding(NEEDS, "a restart renews every certificate except the CAs", async () => {
  const pki = k0s.host(`${K0S_DATA_DIR}/pki`);
  const names = readdirSync(pki, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".crt"));
  const read = (name: string): string => readFileSync(`${pki}/${name}`, "utf8");
  const before = new Map(names.map((name) => [name, read(name)]));
  await controller.stop();
  await start();
  expect(names).toEqual(expect.arrayContaining(["server.crt", "etcd/peer.crt"]));
  const kept = names.filter((name) => read(name) === before.get(name));
  expect(kept.toSorted()).toEqual(["ca.crt", "etcd/ca.crt", "front-proxy-ca.crt"]);
});
