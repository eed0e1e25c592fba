import { K0S_CONFIG, K0S_DATA } from "../../k0s/paths.ts";
import { ok } from "../../kit/result.ts";
import type { FakeHost } from "./fake-host.ts";

/** Gives the host an etcd whose peer port lists `members`, a map from name to peer URL. */
export function servePeerPort(host: FakeHost, members: () => ReadonlyMap<string, string>): void {
  host.put(K0S_CONFIG, "spec: {storage: {etcd: {peerAddress: 192.0.2.1}}}");
  for (const name of ["ca.crt", "peer.crt", "peer.key"]) host.put(`${K0S_DATA}/pki/etcd/${name}`, name);
  host.setHttp(async ({ url }) => {
    const list = [...members()].map(([name, peerUrl]) => ({ name, peerURLs: [peerUrl] }));
    return ok({ status: 200, url, body: Buffer.from(JSON.stringify(list)) });
  });
}
