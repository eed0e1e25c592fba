/**
 * Equips a bootstrapped fake host for an address change: two network interfaces, the k0s unit, a Node that reports the
 * address its kubelet was last started with, and etcd's gateway and peer ports.
 */
import { stringify } from "yaml";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { chooseAddressesToRecord } from "../../k0s/addresses.ts";
import { k0sInstallArgv, k0sUnitNameOf } from "../../k0s/argv.ts";
import { ETCD_CLIENT_TLS_FILES } from "../../k0s/cluster/etcd-gateway.ts";
import { KUBELET_KUBECONFIG_PATH, k0sUnitFilePath } from "../../k0s/paths.ts";
import { formatExecStart, unitCommandFromInstallArgv } from "../../k0s/unit.ts";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { renderNodeConfig } from "../../render/node-config.ts";
import { until } from "../../sandbox/until.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { FakeHost } from "./fake-host.ts";
import type { FakeK0s } from "./fake-k0s.ts";
import { fakeKube } from "./fake-k0s/kube.ts";
import { type FakeNetwork, fakeNetwork } from "./fake-network.ts";

export const [OLD_NODE_ADDRESS, NEW_NODE_ADDRESS] = ["192.0.2.10", "192.0.2.11"];
export const linksYamlForAddress = (address: string): string =>
  `links: [{match: eno1, addresses: [${address}/24], gateway: 192.0.2.1}]`;

export interface AddressChangeFixture {
  readonly network: FakeNetwork;
  /** The name of the k0s service. `unitPath` is its unit file. */
  readonly unit: string;
  readonly unitPath: string;
  /** The address in the Node object. With `isStuck`, it never changes. */
  readonly node: { address: string | undefined; isStuck: boolean };
  /** The hosts at which the cluster's API server responds. */
  readonly reachableHosts: string[];
  /** The hosts that the API server's certificate does not name. */
  readonly unnamedHosts: string[];
  readonly etcd: {
    /** The peer URL that this node has set for its own member. */
    peerUrl: string;
    refuses?: "list" | "update" | undefined;
    /** The addresses whose peer port does not respond. */
    silent?: readonly string[];
    /** If true, the API responds only once the member is no longer listed at its old address. */
    needsSnapshot?: boolean;
  };
}

const PEM = ["CERTIFICATE", "EC PRIVATE KEY"]
  .map((what) => `-----BEGIN ${what}-----\nx\n-----END ${what}-----\n`)
  .join("");

/**
 * Prepares a fake node for an address change. `address` is the one it was bootstrapped with, or undefined if k0s chose
 * it.
 */
export function prepareAddressChange(
  fake: FakeHost,
  k0s: FakeK0s,
  state: NodeStateStore,
  address: string | undefined,
): AddressChangeFixture {
  const baseline = state.baseline.get();
  const document = baseline && parseDocument(baseline.document.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document;
  if (baseline === undefined || document === undefined) throw new Error("not in service");
  const addresses = chooseAddressesToRecord(document, address);
  const { files } = renderNodeConfig({ ...baseline, document, addresses });
  const rendered = Object.fromEntries(files.map(({ path, content }) => [path, sha256Of(content)]));
  state.baseline.set({ ...baseline, addresses, rendered });
  const [unit, unitPath] = [`${k0sUnitNameOf(document)}.service`, k0sUnitFilePath(k0sUnitNameOf(document))];
  const content = `[Service]\n${formatExecStart(unitCommandFromInstallArgv(k0sInstallArgv(document, addresses) ?? []))}\nRestart=always\n`;
  for (const file of [...files, { path: unitPath, content, mode: 0o644 }]) {
    for (const root of ["", "/var/lib/corium"]) fake.put(root + file.path, file.content, { mode: file.mode });
  }
  const peerFiles = ["peer.crt", "peer.key"].map((name) => `/var/lib/k0s/pki/etcd/${name}`);
  for (const path of [...Object.values(ETCD_CLIENT_TLS_FILES), ...peerFiles, "/var/lib/k0s/kubelet.pem"])
    fake.put(path, PEM);
  const [server, own] = ["https://localhost:6443", "/var/lib/k0s/kubelet.pem"];
  const clusters = [{ cluster: { server, "certificate-authority": own } }];
  fake.put(
    KUBELET_KUBECONFIG_PATH,
    stringify({ clusters, users: [{ user: { "client-certificate": own, "client-key": own } }] }),
  );
  fake.sync();

  const fixture: AddressChangeFixture = {
    network: fakeNetwork(fake),
    unit,
    unitPath,
    node: { address, isStuck: false },
    reachableHosts: ["localhost"],
    unnamedHosts: [],
    etcd: { peerUrl: `https://${address}:2380` },
  };
  const running = fake.unitTable.get("k0scontroller.service");
  if (running === undefined) throw new Error("k0s does not run");
  fake.unitTable.delete("k0scontroller.service");
  const onStart = () => {
    if (!fixture.node.isStuck) fixture.node.address = /--node-ip=([\d.]+)/.exec(fake.text(unitPath) ?? "")?.[1];
    return ok(undefined);
  };
  fake.unitTable.set(unit, { ...running, onStart });
  for (const each of [OLD_NODE_ADDRESS, NEW_NODE_ADDRESS]) {
    fake.unitTable.set(`corium-address@${each}.service`, { ...running, activeState: "inactive", isEnabled: false });
  }
  k0s.kube = fakeKube("n1");
  fake.setHttp(async ({ url, post = "{}", acceptsAnyName }) => {
    const respond = (json: object) => ok({ status: 200, url, body: new TextEncoder().encode(JSON.stringify(json)) });
    const { hostname, port } = new URL(url);
    if (port === "6443") {
      if (!fixture.reachableHosts.includes(hostname)) return fail("refused", "connection refused");
      if (fixture.unnamedHosts.includes(hostname) && acceptsAnyName !== true) return fail("tls", "wrong name");
      const isMoved = async () => k0s.controlPlane.peerUrls?.get(baseline.hostname) !== `https://${address}:2380`;
      const hasRestarted = fixture.node.address !== address && k0s.poison === undefined;
      if (fixture.etcd.needsSnapshot === true && hasRestarted) await until("the member has a new peer URL", isMoved);
      return respond({ status: { addresses: [{ type: "InternalIP", address: fixture.node.address }] } });
    }
    if (url.endsWith(`/${fixture.etcd.refuses}`)) return fail("refused", "connection refused");
    if (port === "2380")
      return fixture.etcd.silent?.includes(hostname) === true
        ? fail("timeout", "timed out")
        : respond([{ peerURLs: [url] }]);
    const { members, peerUrls } = k0s.controlPlane;
    const { ID, peerURLs: [updated] = [] } = JSON.parse(post) as { ID?: string; peerURLs?: string[] };
    if (updated !== undefined) {
      peerUrls?.set(members[Number(ID)] ?? "", updated);
      if (ID === "0") fixture.etcd.peerUrl = updated;
    }
    const listed = members.map((name, at) => ({ ID: `${at}`, name, peerURLs: [peerUrls?.get(name) ?? ""] }));
    return respond({ header: { member_id: "0" }, members: listed });
  });
  return fixture;
}
