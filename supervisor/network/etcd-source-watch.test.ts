import { expect, test } from "bun:test";
import { createSimAuthority, issueSimCertificate } from "../../test/qemu/k0s-sim/certificates.ts";
import { createLeasedNode, NEW_LEASE, OLD_LEASE } from "../../test/support/leased-node.ts";

const CONTROLLER = "role: controller+worker\nstorage: { type: etcd }\n";
const authority = await createSimAuthority("etcd-ca");

async function createMember() {
  const node = createLeasedNode(CONTROLLER, { nodeIp: OLD_LEASE, peerAddress: OLD_LEASE });
  async function startEtcdAt(address: string): Promise<void> {
    const { cert } = await issueSimCertificate(authority, { commonName: "n1", organization: "etcd", sans: [address] });
    node.host.put("/var/lib/k0s/pki/etcd/peer.crt", cert);
  }
  await startEtcdAt(OLD_LEASE);
  const listRules = (): readonly string[] => node.site.nftScripts.at(-1)?.match(/ip saddr .*/g) ?? [];
  return { ...node, startEtcdAt, listRules };
}

test("a controller with one subnet loads no rules", async () => {
  const node = await createMember();
  await node.pollFor(30);
  expect(node.site.nftScripts).toEqual([]);
});

test("a controller with two subnets connects to its peers from the address in its certificate", async () => {
  const node = await createMember();
  await node.pollFor(0);
  node.replaceRouter();
  await node.pollFor(60);
  expect(node.listRules()).toEqual([
    `ip saddr 192.168.1.0/24 ip daddr 192.168.1.0/24 tcp dport 2380 snat to ${OLD_LEASE}`,
  ]);
  await node.startEtcdAt(NEW_LEASE);
  await node.pollFor(60);
  expect(node.listRules()).toEqual([`ip saddr 192.0.2.0/24 ip daddr 192.0.2.0/24 tcp dport 2380 snat to ${NEW_LEASE}`]);
  expect(node.site.nftScripts).toHaveLength(2);
});

test("the rules go away with the second subnet", async () => {
  const node = await createMember();
  await node.pollFor(0);
  node.replaceRouter();
  await node.pollFor(60);
  node.setLease(OLD_LEASE);
  await node.pollFor(60);
  expect(node.site.nftScripts.at(-1)).toEndWith("delete table ip corium-etcd\n");
});
