import { expect, test } from "bun:test";
import { sha256Of } from "../../lib/core/sha256.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { readIdentityStatus } from "./identity.ts";

const kubeconfigWith = (authority: string): string => `clusters: [{ cluster: { server: s, ${authority} } }]
users: [{ user: { client-certificate: /kubelet.pem, client-key: /kubelet.pem } }]`;

test.each([
  ["controller", "pki/ca.crt", "the CA\n"],
  ["worker", "kubelet.conf", kubeconfigWith(`certificate-authority-data: ${btoa("the CA\n")}`)],
  ["worker", "kubelet.conf", kubeconfigWith("certificate-authority: /ca.crt")],
] as const)("a %s derives the cluster's ID from %s, and omits it without that file", async (role, file, text) => {
  const host = fakeHost({ files: { "/ca.crt": "the CA" } });
  expect(await readIdentityStatus(host, role)).not.toHaveProperty("clusterID");
  host.put(`/var/lib/k0s/${file}`, text);
  expect((await readIdentityStatus(host, role)).clusterID).toBe(sha256Of("the CA"));
  expect(await readIdentityStatus(host, undefined)).not.toHaveProperty("clusterID");
});

test("the MAC addresses leave out those of pods", async () => {
  const host = fakeHost();
  host.put("/sys/class/net/eth0/address", "52:54:00:00:00:01\n");
  host.put("/sys/class/net/veth1a2b/address", "52:54:00:00:00:02\n");
  expect((await readIdentityStatus(host, "single")).macAddresses).toEqual(["52:54:00:00:00:01"]);
});
