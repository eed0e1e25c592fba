/** Reads the state of this controller's datastore, in the form that the API reports. */
import type { DatastoreAnswer, EtcdMemberAnswer } from "../../api/datastore.ts";
import { probeEtcdPeers, readOwnEtcdPeerAddress } from "../../k0s/cluster/etcd-peers.ts";
import { listEtcdMembersWithIds } from "../../k0s/cluster/peer-url.ts";
import { readEtcdStatus } from "../../k0s/datastore/etcd-maintenance.ts";
import type { EtcdStatus } from "../../k0s/datastore/parse.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";

const SQLITE_PATH = `${K0S_DATA_DIR}/db/state.db`;

export const toDatastoreAnswer = ({ sizeBytes, inUseBytes, quotaBytes, alarms }: EtcdStatus): DatastoreAnswer => ({
  type: "etcd",
  sizeBytes,
  inUseBytes,
  ...(Number.isFinite(quotaBytes) && { quotaBytes }),
  alarms: [...new Set(alarms.map(({ name }) => name))].toSorted(),
});

/** Returns undefined if the database is missing or its size cannot be read. */
export async function readSqliteDatastore({ files }: Host): Promise<DatastoreAnswer | undefined> {
  const [database, log] = [await files.stat(SQLITE_PATH), await files.stat(`${SQLITE_PATH}-wal`)];
  if (!database.ok || !log.ok || database.value === null) return undefined;
  return { type: "sqlite", sizeBytes: database.value.sizeBytes + (log.value?.sizeBytes ?? 0), alarms: [] };
}

export async function inspectEtcdMember(host: Host): Promise<Result<EtcdMemberAnswer, AppError>> {
  const status = await readEtcdStatus(host);
  if (!status.ok) return status;
  const listed = await listEtcdMembersWithIds(host);
  if (!listed.ok) return listed;
  const name = listed.value.members.find(({ id }) => id === status.value.memberId)?.name;
  const address = await readOwnEtcdPeerAddress(host);
  if (name === undefined || address === undefined) return fail("etcd", "failed to identify this node's etcd member");
  const peers = await probeEtcdPeers(host, address);
  if (!peers.ok) return fail("etcd", `failed to list the etcd members: ${peers.error.message}`);
  return ok({
    etcdClusterId: status.value.clusterId,
    name,
    leader: status.value.isLeader,
    datastore: toDatastoreAnswer(status.value),
    members: peers.value.map((peer) => ({ name: peer.name, up: peer.isUp })),
  });
}
