/**
 * Matches the machines of a cluster file with the records and pins of the store. Clusters and machines may share their
 * names, so a name counts only inside a cluster that a fingerprint, an address or a MAC address has identified.
 */
import { type MachineEntry, getMachineEndpoint } from "../../config/cluster/model.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { ClusterRecord, StoredClusterRecord } from "./cluster-record.ts";
import { type PinnedNode, sortNamedNodesFirst } from "./pins.ts";
import { findHeldNetwork } from "./sites.ts";

export type ListedMachine = Pick<MachineEntry, "name" | "address" | "mac">;

export interface MachineWithPin {
  readonly machine: ListedMachine;
  readonly pin?: PinnedNode | undefined;
}

interface RecordedMachine {
  readonly name: string;
  readonly fingerprint?: string | undefined;
  readonly address?: string | undefined;
  readonly mac?: string | undefined;
  readonly host?: string | undefined;
}

/** Earlier releases recorded a fingerprint and a MAC address only with `trust`, and otherwise just the host. */
const listRecordedMachines = ({ machines, foundingMachine }: ClusterRecord): readonly RecordedMachine[] => [
  ...Object.entries(machines).map(([name, { fingerprint, address, mac, host, trust }]) =>
    fingerprint === undefined
      ? { name, fingerprint: trust?.fingerprint, address, mac: trust?.kind === "netboot" ? trust.mac : mac, host }
      : { name, fingerprint, address, mac },
  ),
  ...(foundingMachine === undefined ? [] : [foundingMachine]),
];

const hostOf = (address: string | undefined): string | undefined =>
  address === undefined ? undefined : getMachineEndpoint({ address })?.host;

export function findPinAtAddress(pins: readonly PinnedNode[], machine: ListedMachine): PinnedNode | undefined {
  const endpoint = getMachineEndpoint(machine);
  const address = endpoint && formatNodeAddress(endpoint);
  return pins.find((pin) => pin.address === address);
}

/**
 * Returns the record that has the most in common with these machines, or else one that identifies no machine yet. In a
 * tie, the machine that is listed first decides. A site behind a hub is identified by its network instead.
 */
export function selectClusterRecord(
  records: readonly StoredClusterRecord[],
  machines: readonly MachineWithPin[],
  hubNetwork?: string,
): StoredClusterRecord | undefined {
  const site = hubNetwork && records.find(({ record }) => findHeldNetwork(record) === hubNetwork);
  if (site) return site;
  const candidates = records.filter(({ record }) => hubNetwork === undefined || findHeldNetwork(record) === undefined);
  const scored = candidates.map((stored) => {
    const recorded = listRecordedMachines(stored.record);
    const scores = machines.map((one) => scoreMachine(recorded, one, stored.record.hubNetwork === hubNetwork));
    const score = scores.reduce((sum, each) => sum + each, 0);
    const isBlank = recorded.every(({ fingerprint, address, mac, host }) => !(fingerprint ?? address ?? mac ?? host));
    return { stored, score, first: scores.findIndex((each) => each > 0), isBlank };
  });
  return scored
    .toSorted((a, b) => b.score - a.score || a.first - b.first)
    .find(({ score, isBlank }) => score > 0 || isBlank)?.stored;
}

export function sharesMachines(
  record: ClusterRecord,
  machines: readonly MachineWithPin[],
  hubNetwork?: string,
): boolean {
  const recorded = listRecordedMachines(record);
  return record.hubNetwork === hubNetwork && machines.some((one) => scoreMachine(recorded, one, true) > 0);
}

/** A wiped machine has a new fingerprint, so its MAC address or address counts too, but less. */
function scoreMachine(
  recorded: readonly RecordedMachine[],
  { machine, pin }: MachineWithPin,
  isSameLan: boolean,
): number {
  if (pin !== undefined && recorded.some(({ fingerprint }) => fingerprint === pin.fingerprint)) return 2;
  const host = hostOf(machine.address ?? pin?.address);
  const isSame = (entry: RecordedMachine): boolean => {
    if (entry.mac !== undefined && machine.mac !== undefined) return entry.mac === machine.mac;
    if (!isSameLan) return false;
    return entry.address === undefined ? host !== undefined && entry.host === host : entry.address === machine.address;
  };
  return Number(recorded.some(isSame));
}

/** True if the record gives the machine's name only to other MAC addresses. */
export function hasOtherRecordedMac(record: ClusterRecord, { name, mac }: ListedMachine): boolean {
  const macs = listRecordedMachines(record).flatMap((entry) => (entry.name === name ? (entry.mac ?? []) : []));
  return mac !== undefined && macs.length > 0 && !macs.includes(mac);
}

/** Returns the pin of the machine that this cluster's record has under the same MAC address, or else the same name. */
export function findRecordedPin(
  pins: readonly PinnedNode[],
  record: ClusterRecord,
  machine: ListedMachine,
): PinnedNode | undefined {
  const recorded = listRecordedMachines(record);
  const sameMac = recorded.filter(({ mac }) => mac !== undefined && mac === machine.mac);
  const named = hasOtherRecordedMac(record, machine) ? undefined : recorded.find(({ name }) => name === machine.name);
  const entry = named ?? sameMac[0];
  const [pin] = sortNamedNodesFirst(pins.filter(({ fingerprint }) => fingerprint === entry?.fingerprint));
  if (pin !== undefined || entry?.host === undefined) return pin;
  const atHost = pins.filter(({ address, name = entry.name }) => name === entry.name && hostOf(address) === entry.host);
  return atHost.length === 1 ? atHost[0] : undefined;
}

/** Returns the name under which this cluster's record has the node. */
export const findRecordedName = (record: ClusterRecord, pin: PinnedNode): string | undefined =>
  listRecordedMachines(record).find(({ name, fingerprint, host }) =>
    fingerprint === undefined ? name === pin.name && host === hostOf(pin.address) : fingerprint === pin.fingerprint,
  )?.name;

/**
 * Returns the only pin with the machine's name, provided that the store's names are those of this file: a machine that
 * was identified by other means is also the only one with its name. This serves a store without a record while the node
 * is off, or too old to report its MAC addresses.
 */
export function presumePinByName(
  pins: readonly PinnedNode[],
  identified: readonly MachineWithPin[],
  machine: ListedMachine,
): PinnedNode | undefined {
  const findOnlyPin = ({ name }: ListedMachine): PinnedNode | undefined => {
    const named = pins.filter((pin) => pin.name === name);
    return named.length === 1 ? named[0] : undefined;
  };
  const hasSameNames = identified.some(
    (one) => one.pin && findOnlyPin(one.machine)?.fingerprint === one.pin.fingerprint,
  );
  return hasSameNames ? findOnlyPin(machine) : undefined;
}
