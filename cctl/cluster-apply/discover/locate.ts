/** Finds the address at which a machine of the file responds. */
import { type ClusterMachine, getMachineEndpoint, listLinkAddresses } from "../../../config/cluster/model.ts";
import { getTreeValue } from "../../../config/cluster/tree.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../../lib/core/node-address.ts";
import { findRecordedPin, hasOtherRecordedMac } from "../../store/cluster-select.ts";
import type { PinnedNode } from "../../store/pins.ts";
import { type FoundMachine, isNamedIn } from "../model.ts";
import { savePins } from "./save-pins.ts";
import type { ApplySession } from "../session.ts";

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
  const booted = machine.mac === undefined ? [] : (netboot?.addressesOf(machine.mac) ?? []);
  const pinned = [initialPins.get(machine.name), findRecordedPin(pins, record.get(), machine)].map(
    (pin) => pin?.address,
  );
  const host = hasOtherRecordedMac(record.get(), machine) ? undefined : record.get().machines[machine.name]?.host;
  const texts = machine.address === undefined ? [...booted, ...pinned, host] : [machine.address, ...booted];
  const addresses = texts.flatMap((address) => (address === undefined ? [] : (getMachineEndpoint({ address }) ?? [])));
  return [...new Map(addresses.map((address) => [formatNodeAddress(address), address])).values()];
}

/**
 * Looks for a machine in service at the addresses that it has had, if the file gives it a new static address or the
 * operator wants to move it. Its fingerprint identifies it there.
 */
export async function probeFormerAddresses(
  session: ApplySession,
  machine: ClusterMachine,
  pins: readonly PinnedNode[],
): Promise<readonly Responder[]> {
  const { record, initialPins, request } = session;
  const host = getMachineEndpoint(machine)?.host;
  if (host === undefined || isNamedIn(request.replace, machine)) return [];
  const isStatic = listLinkAddresses(machine).some((address) => String(getTreeValue(address)).startsWith(`${host}/`));
  const known = findRecordedPin(pins, record.get(), machine) ?? initialPins.get(machine.name);
  if (!(isStatic || isNamedIn(request.move, machine)) || record.get().machines[machine.name]?.wasInService === false)
    return [];
  const former = pins
    .flatMap((pin) => (pin.fingerprint === known?.fingerprint ? (getMachineEndpoint(pin) ?? []) : []))
    .filter((address) => address.host !== host);
  return (await probeAddresses(session, former)).filter(({ fingerprint }) => fingerprint === known?.fingerprint);
}

/** Connects to each address without sending anything, and returns those that respond, locked nodes last. */
export async function probeAddresses(
  { context }: ApplySession,
  addresses: readonly NodeApiEndpoint[],
): Promise<readonly Responder[]> {
  const probes = addresses.map(async (address) => {
    const options = { address, timeoutMs: PROBE_TIMEOUT_MS, signal: context.io.signal };
    const opened = await context.openConnection({ ...options, acceptsLockedNode: true });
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
