/** Simulates the calls of etcd's JSON gateway that list the members, change a peer URL and report the status. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { issueSimCertificate, type PemCertKeyPair, writeCertKeyPair } from "../certificates.ts";
import { SIM_DATASTORE_PATHS } from "../store.ts";
import { type SimHttpResponse, type SimTlsListener, startSimTlsServer } from "../tls-server.ts";
import { broadcastMemberList, readSimEtcdMembers, type SimEtcdMember, type SimEtcdMemberList } from "./members.ts";

export interface SimEtcdGatewayOptions {
  readonly dataDir: string;
  readonly ca: PemCertKeyPair;
  readonly pair: PemCertKeyPair;
  readonly findOwnUrl: (members: SimEtcdMemberList) => string;
  readonly hasQuorum: () => boolean;
}

const idOf = ({ name, url }: SimEtcdMember): string => String(Bun.hash(name || url));

const refuse = (status: number, message: string): SimHttpResponse => ({ status, json: { message } });

export async function startSimEtcdGateway(options: SimEtcdGatewayOptions): Promise<SimTlsListener> {
  const { dataDir, ca, pair, findOwnUrl, hasQuorum } = options;
  const client = await issueSimCertificate(ca, { commonName: "apiserver-etcd-client" });
  writeCertKeyPair(join(dataDir, "pki/apiserver-etcd-client"), client);

  function list(): SimHttpResponse {
    const members = readSimEtcdMembers(dataDir);
    const own = members.find(({ url }) => url === findOwnUrl(members));
    const listed = members.map((member) => ({ ID: idOf(member), name: member.name, peerURLs: [member.url] }));
    return { status: 200, json: { header: { member_id: own && idOf(own) }, members: listed } };
  }

  /** The simulator has etcd's default quota, but never enforces it. */
  function reportStatus(): SimHttpResponse {
    const members = readSimEtcdMembers(dataDir);
    const own = members.find(({ url }) => url === findOwnUrl(members));
    const header = { cluster_id: String(Bun.hash(ca.cert)), member_id: own ? idOf(own) : "1", revision: "1" };
    const dbSize = String(statSync(join(dataDir, SIM_DATASTORE_PATHS.etcd)).size);
    return { status: 200, json: { header, dbSize, dbSizeInUse: dbSize, dbSizeQuota: String(2 * 1024 ** 3) } };
  }

  async function update(body: string): Promise<SimHttpResponse> {
    const { ID, peerURLs } = JSON.parse(body) as { readonly ID: string; readonly peerURLs: readonly [string] };
    const [members, [url]] = [readSimEtcdMembers(dataDir), peerURLs];
    const moved = members.find((member) => idOf(member) === ID);
    if (!hasQuorum()) return refuse(503, "etcdserver: request timed out");
    if (moved === undefined) return refuse(404, "etcdserver: member not found");
    if (members.some((member) => member !== moved && member.url === url))
      return refuse(400, "etcdserver: Peer URLs already exists");
    const updated = members.with(members.indexOf(moved), { ...moved, url });
    await broadcastMemberList(dataDir, findOwnUrl(updated), updated);
    return list();
  }

  return startSimTlsServer({ port: 2379, host: "127.0.0.1", pair, ca: ca.cert }, async (call) => {
    if (call.client === undefined) return { status: 401 };
    if (call.path === "/v3/maintenance/status") return reportStatus();
    if (call.path === "/v3/cluster/member/list") return list();
    return call.path === "/v3/cluster/member/update" ? update(call.body) : refuse(404, "Not Found");
  });
}
