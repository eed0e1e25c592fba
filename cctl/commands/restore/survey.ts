/**
 * Looks for the other controllers of a survivor's cluster from the operator's machine, which may reach controllers that
 * the survivor cannot. Nothing is changed.
 */
import type { QuorumAnswer } from "../../../api/restore.ts";
import { API_PORT, type NodeAnswer } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../../lib/core/node-address.ts";
import { collectResults, ok, type Result } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { type NodeClient, connectTimeoutMs, createNodeClient } from "../../client/client.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { type StoredClusterRecord, readClusterRecords } from "../../store/cluster-record.ts";
import { compareRecordedClusters, listRecordsOfNode } from "../../store/managed-nodes.ts";
import { type PinnedNode, nodeHasName } from "../../store/pins.ts";

export interface Survivor {
  readonly client: NodeClient;
  readonly status: NodeAnswer;
  /** The other members of etcd, as the survivor last knew them. */
  readonly others: QuorumAnswer["members"];
}

export interface RunningController {
  readonly client: NodeClient;
  readonly hostname: string;
  /** False also if the controller could not tell. */
  readonly hasQuorum: boolean;
}

interface Candidate {
  readonly address: NodeApiEndpoint;
  readonly pin?: PinnedNode;
  /** True if it has the address of one of the other members, or its name without being recorded in another cluster. */
  readonly isExpected: boolean;
  /** The cluster that the store's records put it in. Without a record, a member's address counts as the same. */
  readonly cluster: ReturnType<typeof compareRecordedClusters>;
}

function toCandidate(
  { client, others }: Survivor,
  records: readonly StoredClusterRecord[],
  pin: PinnedNode,
): Candidate | [] {
  const address = getMachineEndpoint(pin);
  if (address === undefined) return [];
  const recorded = compareRecordedClusters(records, client.pin, pin);
  const names = [
    pin,
    ...listRecordsOfNode(recorded === "same" ? records : [], pin).map(({ name }) => ({ ...pin, name })),
  ];
  const hasName = others.some((member) => names.some((each) => nodeHasName(each, member.name)));
  const hasAddress = others.some((member) => member.address === address.host);
  return {
    address,
    pin,
    isExpected: hasAddress || (hasName && recorded !== "other"),
    cluster: hasAddress && recorded === "unknown" ? "same" : recorded,
  };
}

/**
 * Queries every member's address and every known node. A controller may be known under another name and address, or
 * may have joined after the survivor was cut off.
 */
export async function findRunningControllers(
  context: CctlContext,
  survivor: Survivor,
): Promise<Result<readonly RunningController[], AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  // A damaged record must not block a recovery. Without the records, every machine with a member's name is expected.
  const records = await readClusterRecords(context, undefined);
  const known = pins.value.flatMap((pin) => toCandidate(survivor, records.ok ? records.value : [], pin));
  const unknown = survivor.others
    .map(({ address: host }): Candidate => ({ address: { host, port: API_PORT }, isExpected: true, cluster: "same" }))
    .filter(({ address }) => !known.some(({ pin }) => pin?.address === formatNodeAddress(address)));
  const found = await mapConcurrently([...known, ...unknown], (each) => inspectCandidate(context, survivor, each));
  if (context.io.signal.aborted) return fail("interrupted", "interrupted; nothing was changed");
  const running = found.flatMap((each) => (each.ok ? each.value : []));
  const all = collectResults(found);
  if (!all.ok && running.length === 0) return all;
  return ok([...new Map(running.map((each) => [each.client.pin.fingerprint, each])).values()]);
}

async function inspectCandidate(
  context: CctlContext,
  survivor: Survivor,
  candidate: Candidate,
): Promise<Result<readonly RunningController[], AppError>> {
  const { address, pin, isExpected } = candidate;
  const where = formatNodeAddress(address);
  const isAtMemberAddress = survivor.others.some((member) => member.address === address.host);
  const refuse = (hint: string, cause?: AppError): Result<never, AppError> => {
    const message = `cannot tell whether the machine at ${where} still runs a controller of this cluster; nothing was changed`;
    const doubt = isAtMemberAddress
      ? "it has a member's address, but may belong to another cluster; if so, connect to the survivor's network instead"
      : `it has a member's name, but may belong to another cluster; if so, leave it running and run \`cctl forget ${where}\`, then \`cctl trust\` after the recovery`;
    return fail("members-unknown", message, {
      hint,
      ...(candidate.cluster !== "same" && { details: [doubt] }),
      ...(cause && { cause }),
    });
  };
  const refuseIfExpected = (hint: string, cause?: AppError): Result<[], AppError> =>
    isExpected ? refuse(hint, cause) : ok([]);
  const options = { address, timeoutMs: connectTimeoutMs, signal: context.io.signal };
  const opened = await context.openConnection({ ...options, acceptsLockedNode: true });
  if (!opened.ok) return opened.error.code === "unreachable" ? ok([]) : refuseIfExpected("power it off", opened.error);
  opened.value.close();
  const { fingerprint, isLocked } = opened.value;
  if (fingerprint === survivor.client.pin.fingerprint) return ok([]);
  if (isLocked) return refuseIfExpected(`unlock it with \`cctl luks unlock-system ${where}\`, or power it off`);
  if (fingerprint !== pin?.fingerprint)
    return refuseIfExpected(`run \`cctl trust ${where}\` (\`cctl enroll ${where}\` if it is new), or power it off`);
  const client = await createNodeClient(context, pin.address);
  if (!client.ok) return client;
  const status = await client.value.get("/v1/node");
  if (!status.ok) return refuseIfExpected(`check \`cctl status ${client.value.name}\`, or power it off`, status.error);
  const { role, hostname } = status.value.json;
  const membership = checkMembership(survivor, candidate, status.value.json);
  if (role === undefined || role === "worker" || membership === "other") return ok([]);
  if (membership === "unknown")
    return refuse(`if it is a member, repair the network between it and ${survivor.client.name}, or power it off`);
  // Every release has this route, which reads the members from etcd and so succeeds only with quorum.
  const members = await client.value.get("/v1/upgrade/cluster");
  return ok([{ client: client.value, hostname, hasQuorum: members.ok }]);
}

/** The nodes' own cluster IDs decide. A node that cannot read its certificates reports none, and other sites may use the same names. */
function checkMembership(
  { status, others }: Survivor,
  candidate: Candidate,
  { cluster, clusterID, hostname }: NodeAnswer,
): Candidate["cluster"] {
  if (clusterID && status.clusterID) return clusterID === status.clusterID ? "same" : "other";
  if (cluster !== status.cluster) return "other";
  if (candidate.cluster === "same") return "same";
  const hasName = candidate.cluster === "unknown" && others.some(({ name }) => name === hostname);
  return candidate.isExpected || hasName ? "unknown" : "other";
}
