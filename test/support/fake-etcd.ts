/** An in-memory etcd cluster with a quota, as its JSON gateway, its peer ports and an API server's writes show it. */
import { ETCD_CLIENT_TLS_FILES } from "../../k0s/cluster/etcd-gateway.ts";
import type { EtcdAlarm } from "../../k0s/datastore/parse.ts";
import { ADMIN_KUBECONFIG_PATH, K0S_DATA_DIR } from "../../k0s/paths.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { createSimAuthority, issueSimCertificate } from "../qemu/k0s-sim/certificates.ts";
import type { FakeHost } from "./fake-host.ts";

export interface FakeEtcdMember {
  readonly id: string;
  readonly name: string;
  readonly url: string;
  isUp: boolean;
  sizeMiB: number;
  quotaMiB: number;
}

export interface FakeEtcd {
  /** The first member is the leader. */
  readonly members: FakeEtcdMember[];
  liveMiB: number;
  alarms: readonly EtcdAlarm[];
  /** The requests that changed something, such as `n1 defragment`. */
  readonly changes: string[];
}

const ADMIN = `clusters: [{cluster: {server: "https://localhost:6443", certificate-authority-data: Y2E=}}]
users: [{user: {client-certificate: ${ETCD_CLIENT_TLS_FILES.certificate}, client-key: ${ETCD_CLIENT_TLS_FILES.key}}}]
`;
const authority = await createSimAuthority("etcd-ca");
const formatBytes = (sizeMiB: number): string => String(sizeMiB * 1024 ** 2);

export const createFakeEtcd = (): FakeEtcd => ({ members: [], liveMiB: 10, alarms: [], changes: [] });

/** Grows every member to its quota. The first one raises the alarm. */
export function fillFakeEtcd(etcd: FakeEtcd): void {
  for (const member of etcd.members) member.sizeMiB = member.quotaMiB;
  etcd.alarms = [{ memberId: "1", name: "NOSPACE" }];
}

/** Makes the host the next member: n1, n2 and so on. */
export async function joinFakeEtcd(etcd: FakeEtcd, host: FakeHost): Promise<FakeEtcdMember> {
  const id = String(etcd.members.length + 1);
  const address = `192.0.2.${id}`;
  const member = { id, name: `n${id}`, url: `https://${address}:2380`, isUp: true, sizeMiB: 20, quotaMiB: 100 };
  etcd.members.push(member);
  const { cert } = await issueSimCertificate(authority, { commonName: address, sans: [address] });
  const peerFiles = ["peer.crt", "peer.key"].map((name) => `${K0S_DATA_DIR}/pki/etcd/${name}`);
  for (const path of [...Object.values(ETCD_CLIENT_TLS_FILES), ...peerFiles]) host.put(path, cert);
  host.put(ADMIN_KUBECONFIG_PATH, ADMIN);
  host.setHttp(createHandler(etcd, member));
  return member;
}

function createHandler(etcd: FakeEtcd, own: FakeEtcdMember): HttpClient {
  return async ({ url, post }) => {
    const respond = (json: object, status = 200) => ok({ url, status, body: Buffer.from(JSON.stringify(json)) });
    const target = etcd.members.find((member) => url.startsWith(member.url)) ?? own;
    if (!target.isUp) return fail("refused", "connection refused");
    const verb = url.includes("/leases") ? "write" : url.split("/").at(-1);
    const header = { cluster_id: "7", member_id: own.id, revision: "9" };
    const members = etcd.members.map((member) => ({ ID: member.id, name: member.name, peerURLs: [member.url] }));
    if (verb === "members") return respond(members);
    if (post === undefined) return respond({}, 404);
    if (verb === "list") return respond({ header, members });
    if (verb === "status") {
      const [dbSize, dbSizeInUse, dbSizeQuota] = [own.sizeMiB, etcd.liveMiB, own.quotaMiB].map(formatBytes);
      const errors = etcd.alarms.map(({ memberId, name }) => `memberID:${memberId} alarm:${name} `);
      return respond({ header, leader: "1", dbSize, dbSizeInUse, dbSizeQuota, errors });
    }
    if (verb === "write" && etcd.alarms.length > 0)
      return respond({ message: "etcdserver: mvcc: database space exceeded" }, 500);
    if (verb === "defragment") own.sizeMiB = etcd.liveMiB;
    if (verb === "alarm") {
      const { memberID, alarm } = JSON.parse(post) as { readonly memberID: string; readonly alarm: string };
      etcd.alarms = etcd.alarms.filter(({ memberId, name }) => memberId !== memberID || name !== alarm);
    }
    etcd.changes.push(`${own.name} ${verb}`);
    return respond({});
  };
}
