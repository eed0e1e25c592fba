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
import { mapConcurrently } from "../../client/many-nodes.ts";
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
  /** True if it has the name or the address of one of the other members. */
  readonly isExpected: boolean;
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
  const { others } = survivor;
  const known = pins.value.flatMap((pin): Candidate | [] => {
    const address = getMachineEndpoint(pin);
    const isExpected = others.some((member) => nodeHasName(pin, member.name) || member.address === address?.host);
    return address === undefined ? [] : { address, pin, isExpected };
  });
  const unknown = others
    .map(({ address: host }): Candidate => ({ address: { host, port: API_PORT }, isExpected: true }))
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
  { address, pin, isExpected }: Candidate,
): Promise<Result<readonly RunningController[], AppError>> {
  const where = formatNodeAddress(address);
  const refuseIfExpected = (hint: string, cause?: AppError): Result<[], AppError> => {
    const message = `cannot tell whether the machine at ${where} still runs a controller; nothing was changed`;
    return isExpected ? fail("members-unknown", message, { hint, ...(cause && { cause }) }) : ok([]);
  };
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
  const status = await client.value.get("/v1/node", { isQuiet: true });
  if (!status.ok) return refuseIfExpected(`check \`cctl status ${client.value.name}\`, or power it off`, status.error);
  const { role, cluster, clusterID, hostname } = status.value.json;
  // An older release reports no cluster ID.
  const isSameCluster =
    clusterID && survivor.status.clusterID
      ? clusterID === survivor.status.clusterID
      : cluster === survivor.status.cluster && (isExpected || survivor.others.some(({ name }) => name === hostname));
  if (role === undefined || role === "worker" || !isSameCluster) return ok([]);
  // Every release has this route, which reads the members from etcd and so succeeds only with quorum.
  const members = await client.value.get("/v1/upgrade/cluster", { isQuiet: true });
  return ok([{ client: client.value, hostname, hasQuorum: members.ok }]);
}
