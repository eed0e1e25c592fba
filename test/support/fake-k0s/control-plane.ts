/** The controllers of the fake k0s: their etcd members and their leases. */
import { formatList, k0sError } from "./call.ts";
import type { FakeControlPlane, K0sCommand } from "./model.ts";

/** Creates a control plane that stays in step with a map from each member's name to its peer URL. */
export const controlPlaneOf = (peerUrls: Map<string, string>): FakeControlPlane => ({
  peerUrls,
  get members(): readonly string[] {
    return [...peerUrls.keys()];
  },
  set members(kept) {
    for (const name of peerUrls.keys()) if (!kept.includes(name)) peerUrls.delete(name);
  },
});

const peerUrlOf = ({ peerUrls }: FakeControlPlane, name: string) => peerUrls?.get(name) ?? `https://${name}:2380`;

export const listMembers: K0sCommand = (_, { controlPlane, hasLeftEtcd }) => {
  if (hasLeftEtcd === true) return k0sError("etcdserver: server stopped");
  const members = Object.fromEntries(controlPlane.members.map((name) => [name, peerUrlOf(controlPlane, name)]));
  return `${JSON.stringify({ members })}\n`;
};

/** Without an address, k0s removes its own member. */
export const leaveEtcd: K0sCommand = ({ flag, host }, k0s) => {
  const { controlPlane } = k0s;
  const address = flag("--peer-address");
  k0s.hasLeftEtcd ||= address === undefined;
  const own = peerUrlOf(controlPlane, host.text("/proc/sys/kernel/hostname")?.trim() ?? "");
  const leaving = address === undefined ? own : `https://${address}:2380`;
  controlPlane.members = controlPlane.members.filter((name) => peerUrlOf(controlPlane, name) !== leaving);
  return "";
};

/** Lists one lease per controller, plus the leader lease, which the leading k0s process also holds. */
export const listLeases: K0sCommand = (_, { controlPlane, kube }) => {
  const { members, leader, silent = [], withoutLease = [] } = controlPlane;
  kube.renewals += 1;
  const lease = (name: string, holder: string): object => ({
    metadata: { name, namespace: "kube-node-lease", resourceVersion: `${silent.includes(holder) ? 0 : kube.renewals}` },
    spec: { holderIdentity: `run-of-${holder}`, leaseDurationSeconds: 60 },
  });
  const items = members.filter((name) => !withoutLease.includes(name)).map((name) => lease(`k0s-ctrl-${name}`, name));
  return formatList(leader === undefined ? items : [...items, lease("k0s-endpoint-reconciler", leader)]);
};
