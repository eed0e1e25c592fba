/** Gives a fake machine the files with which a kubelet reaches the API server. */
import type { FakeHost } from "./fake-host.ts";

export function putKubeletKubeconfig(host: FakeHost, server: string, path = "/var/lib/k0s/kubelet.conf"): void {
  const cluster = { server: `https://${server}`, "certificate-authority-data": "Y2E=" };
  const user = { "client-certificate": "/k.pem", "client-key": "/k.pem" };
  host.put(path, JSON.stringify({ clusters: [{ cluster }], users: [{ user }] }));
  host.put("/k.pem", "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n");
}
