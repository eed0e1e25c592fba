/** Finds the address at which a machine of the file responds. */
import { type ClusterMachine, getMachineEndpoint } from "../../config/cluster/model.ts";
import { openNodeConnection } from "../../lib/client/connection.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../lib/core/node-address.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { createNodeClient } from "../client/client.ts";
import { findPinnedMachine } from "../client/cluster-file.ts";
import { pinAndNameNode } from "../client/naming.ts";
import type { PinnedNode } from "../store/pins.ts";
import type { FoundMachine } from "./model.ts";
import type { ApplySession } from "./session.ts";

const PROBE_TIMEOUT_MS = 5_000;

export interface Responder {
  readonly address: NodeApiEndpoint;
  /** The fingerprint that the responder presented, which is not trusted yet. */
  readonly fingerprint: string;
  /** True if the responder claims to be a locked node. Its fingerprint must then never be trusted. */
  readonly isLocked?: boolean;
}

/**
 * Lists where the machine may respond, the most likely address first. A machine that boots from the network has a DHCP
 * address until its document gives it another. Remembered addresses count only if the file gives none.
 */
export function listCandidateAddresses(
  { netboot, record }: ApplySession,
  machine: ClusterMachine,
  pins: readonly PinnedNode[],
): readonly NodeApiEndpoint[] {
  const booted = machine.mac === undefined ? undefined : netboot?.addressOf(machine.mac);
  const remembered = [findPinnedMachine(pins, machine)?.address, record.get().machines[machine.name]?.host];
  const texts = machine.address === undefined ? [booted, ...remembered] : [machine.address, booted];
  const addresses = texts.flatMap((address) => (address === undefined ? [] : (getMachineEndpoint({ address }) ?? [])));
  return [...new Map(addresses.map((address) => [formatNodeAddress(address), address])).values()];
}

/** Connects to each address without sending anything, and returns those that respond, locked nodes last. */
export async function probeAddresses(
  { context }: ApplySession,
  addresses: readonly NodeApiEndpoint[],
): Promise<readonly Responder[]> {
  const probes = addresses.map(async (address) => {
    const options = { address, timeoutMs: PROBE_TIMEOUT_MS, signal: context.io.signal };
    const opened = await openNodeConnection({ ...options, acceptsLockedNode: true });
    if (!opened.ok) return [];
    opened.value.close();
    return [{ address, fingerprint: opened.value.fingerprint, isLocked: opened.value.isLocked }];
  });
  return (await Promise.all(probes)).flat().toSorted((a, b) => Number(a.isLocked) - Number(b.isLocked));
}

/** Saves a trusted responder in the local node list under the machine's name, and returns a client for it. */
export async function pinMachine(
  { context, cluster, record }: ApplySession,
  machine: ClusterMachine,
  { address, fingerprint }: Responder,
): Promise<Result<Pick<FoundMachine, "pin" | "client">, AppError>> {
  const typed = formatNodeAddress(address);
  const target = await context.store.resolve(typed);
  if (!target.ok) return target;
  const { pinned } = target.value;
  // The file may have given the machine another name since a dry run. `status -f` finds a machine by that name.
  const earlier = record.get().machines[pinned?.name ?? ""];
  const isRenamed = earlier?.isDocumentSent === false && !cluster.machines.some(({ name }) => name === pinned?.name);
  if (pinned?.fingerprint !== fingerprint || pinned.name === undefined || isRenamed) {
    const node = { typed, target: target.value, fingerprint, chosen: undefined, suggested: machine.name };
    const saved = await pinAndNameNode(context, node);
    if (!saved.ok) return saved;
  }
  const client = await createNodeClient(context, typed);
  return client.ok ? ok({ pin: { address: typed, fingerprint }, client: client.value }) : client;
}

/** Looks for a machine that stopped responding at its other addresses. Its fingerprint identifies it there. */
export async function followMovedMachine<T extends FoundMachine>(
  session: ApplySession,
  found: T,
): Promise<T | undefined> {
  const others = listCandidateAddresses(session, found.machine, []).filter(
    (address) => formatNodeAddress(address) !== found.pin.address,
  );
  const moved = (await probeAddresses(session, others)).find(
    ({ fingerprint }) => fingerprint === found.pin.fingerprint,
  );
  const pinned = moved === undefined ? undefined : await pinMachine(session, found.machine, moved);
  return pinned?.ok === true ? { ...found, ...pinned.value } : undefined;
}
