import { expect, test } from "bun:test";
import { stringify } from "yaml";
import { KUBELET_KUBECONFIG_PATH } from "../../../k0s/paths.ts";
import type { RecordedNodeIps } from "../../../lib/core/addresses.ts";
import { readKeptAddress, writeLeaseRecord } from "../../../provision/kept-address/record.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

const PATH = "/v1/lifecycle/release-address";
const KEPT = { address: "192.0.2.11", prefix: 24, link: "eth0", lease: "192.168.1.11" };
const KEY = `${"A".repeat(43)}=`;
const CONTROLLER = "role: controller\n";
const WORKER = "role: worker\njoin: { tokenFrom: { file: /etc/token } }\n";

const formatKubeconfig = (server: string): string =>
  stringify({
    clusters: [{ cluster: { server, "certificate-authority": "/ca" } }],
    users: [{ user: { "client-certificate": "/own", "client-key": "/own" } }],
  });
const formatProfile = (...backends: readonly string[]): string =>
  stringify({ data: { apiServerAddresses: JSON.stringify(backends) } });
const formatHa = (vip: string, peer: string): string =>
  `${CONTROLLER}cluster: { endpoint: k8s.example.net }\nha: { enabled: true, virtualIP: ${vip}/24, authPass: secret, unicastPeers: [${peer}] }\n`;

async function createKeepingNode(text: string, addresses: RecordedNodeIps = { nodeIp: KEPT.lease }) {
  const api = await fakeApi();
  recordBaseline(api.state, text, { addresses });
  const { lease, ...own } = KEPT;
  const record = { ...own, mac: "52:54:00:00:00:11", members: [], isAlone: false, kept: { lease, members: [] } };
  await writeLeaseRecord(api.fake, api.services.paths, record);
  const deleted: string[] = [];
  const links = [{ ifname: "eth0", addr_info: [{ family: "inet", local: KEPT.address, prefixlen: 24 }] }];
  api.fake.programs.set("ip", ({ argv }) => {
    if (argv.includes("delete")) deleted.push(argv.slice(3).join(" "));
    return { stdout: JSON.stringify(argv.includes("addr") ? links : []) };
  });
  return { api, deleted, readKept: () => readKeptAddress(api.fake, api.services.paths) };
}

test("an admin releases the kept address of a node that has moved, and may do so again", async () => {
  const { api, deleted, readKept } = await createKeepingNode(formatHa("192.168.1.100", "192.168.1.12"));
  expect((await api.call("POST", PATH, { as: operatorCaller("operator") })).status).toBe(403);
  expect(await readKept()).toEqual(KEPT);
  expect((await api.call("POST", PATH)).json).toEqual({ released: true });
  expect(await readKept()).toBeUndefined();
  expect((await api.call("POST", PATH)).json).toEqual({ released: false });
  expect(deleted).toEqual(["192.0.2.11/24 dev eth0"]);
});

test("a worker without a recorded address releases it once it knows a controller in the new subnet", async () => {
  const { api } = await createKeepingNode(WORKER, {});
  api.fake.put(KUBELET_KUBECONFIG_PATH, formatKubeconfig("https://192.168.1.100:6443"));
  api.fake.put("/var/lib/k0s/worker-profile.yaml", formatProfile("192.0.2.12:6443", "192.168.1.13:6443"));
  expect((await api.call("POST", PATH)).json).toEqual({ released: true });
});

const OVERLAY = `wireguard: [{ name: wg0, generateKey: true, address: [10.9.0.1/24], peers: [{ publicKey: "${KEY}", endpoint: "192.0.2.12:51820", allowedIPs: [10.9.0.2/32] }] }]\n`;

test.each<[string, string, RecordedNodeIps | undefined, Record<string, string>]>([
  ["the node's address 192.0.2.11", CONTROLLER, { nodeIp: KEPT.lease, unicastSourceIp: KEPT.address }, {}],
  ["the address of k0s 192.0.2.11", CONTROLLER, {}, {}],
  ["the virtual IP 192.0.2.100", formatHa("192.0.2.100", "192.168.1.12"), undefined, {}],
  ["the VRRP peer 192.0.2.12", formatHa("192.168.1.100", "192.0.2.12"), undefined, {}],
  ["cluster.endpoint 192.0.2.100", `${CONTROLLER}cluster: { endpoint: 192.0.2.100 }\n`, undefined, {}],
  ["the overlay endpoint 192.0.2.12:51820", `${CONTROLLER}${OVERLAY}`, undefined, {}],
  [
    "the kubelet's server 192.0.2.100",
    WORKER,
    {},
    { [KUBELET_KUBECONFIG_PATH]: formatKubeconfig("https://192.0.2.100:6443") },
  ],
  ["names no server", WORKER, {}, { [KUBELET_KUBECONFIG_PATH]: "" }],
  ["controllers 192.0.2.12", WORKER, {}, { "/var/lib/k0s/worker-profile.yaml": formatProfile("192.0.2.12:6443") }],
])("refuses the release, and says: %s", async (cause, text, addresses, files) => {
  const { api, deleted, readKept } = await createKeepingNode(text, addresses);
  for (const [path, content] of Object.entries(files)) api.fake.put(path, content);
  expect((await api.call("POST", PATH)).json["error"]).toContain(cause);
  expect([deleted, await readKept()]).toEqual([[], KEPT]);
});
