import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { createSimAuthority, issueSimCertificate } from "../qemu/k0s-sim/certificates.ts";
import type { FakeHost } from "./fake-host.ts";

const ADDRESS = "192.0.2.1";
const peer = await issueSimCertificate(await createSimAuthority("etcd-ca"), {
  commonName: ADDRESS,
  organization: "etcd-peer",
  sans: [ADDRESS],
});

/** Gives the host an etcd whose peer port lists `members`, a map from name to peer URL. */
export function servePeerPort(host: FakeHost, members: () => ReadonlyMap<string, string>): void {
  for (const name of ["ca.crt", "peer.key"]) host.put(`${K0S_DATA_DIR}/pki/etcd/${name}`, name);
  host.put(`${K0S_DATA_DIR}/pki/etcd/peer.crt`, peer.cert);
  host.setHttp(async ({ url }) => {
    const list = [...members()].map(([name, peerUrl]) => ({ name, peerURLs: [peerUrl] }));
    return ok({ status: 200, url, body: Buffer.from(JSON.stringify(list)) });
  });
}
