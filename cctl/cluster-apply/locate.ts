/** Finds the address at which a machine of the file responds. */
import { type ClusterMachine, getMachineEndpoint } from "../../config/cluster/model.ts";
import { openNodeConnection } from "../../lib/client/connection.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../lib/core/node-address.ts";
import { findRecordedPin, hasOtherRecordedMac } from "../store/cluster-select.ts";
import type { PinnedNode } from "../store/pins.ts";
import type { FoundMachine } from "./model.ts";
import { savePins } from "./save-pins.ts";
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
  { netboot, record, initialPins }: ApplySession,
  machine: ClusterMachine,
  pins: readonly PinnedNode[],
): readonly NodeApiEndpoint[] {
  const booted = machine.mac === undefined ? undefined : netboot?.addressOf(machine.mac);
  const pinned = [initialPins.get(machine.name), findRecordedPin(pins, record.get(), machine)].map(
    (pin) => pin?.address,
  );
  const host = hasOtherRecordedMac(record.get(), machine) ? undefined : record.get().machines[machine.name]?.host;
  const texts = machine.address === undefined ? [booted, ...pinned, host] : [machine.address, booted];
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
  if (moved === undefined) return undefined;
  const saved = await savePins(session, [
    { ...found, pin: { ...found.pin, address: formatNodeAddress(moved.address) } },
  ]);
  return saved.ok ? saved.value[0] : undefined;
}
