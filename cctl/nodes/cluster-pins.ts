/** Finds the machines of a cluster file in the local node list. It changes nothing in the store. */
import { assignHubAddresses } from "../../config/cluster/hub.ts";
import type { ClusterFile, ClusterMachine } from "../../config/cluster/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { findPinAtAddress, findRecordedPin, hasOtherRecordedMac, presumePinByName } from "../store/cluster-select.ts";
import { type OpenRecord, openClusterRecord } from "../store/open-cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";
import { findHeldNetwork, listStoredHubAddresses, withoutPinsOf } from "../store/sites.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "./query-nodes.ts";

export interface ClusterPins {
  readonly record: OpenRecord;
  /** The machines in the file's order. `pin` is undefined if the machine is not in the local node list. */
  readonly machines: readonly { readonly machine: ClusterMachine; readonly pin: PinnedNode | undefined }[];
  /** The tunnel address that the store expects each machine to have, by name. Empty if the file has no hub. */
  readonly hubAddresses: ReadonlyMap<string, string>;
}

/**
 * A machine with an address is the node that is pinned there. One with only a MAC address is the node in the cluster's
 * record, or else the node of that name that reports this MAC address. Once a site has its tunnels, only they and the
 * record count, because its LAN addresses and names may also be those of other sites.
 *
 * A move can change every address in the file, so that no machine identifies the record. With `isMoving`, the operator has
 * said that the machines are known, and the store's only cluster of that name is taken.
 */
export async function findClusterPins(
  context: CctlContext,
  cluster: ClusterFile,
  { isMoving = false }: { readonly isMoving?: boolean } = {},
): Promise<Result<ClusterPins, AppError>> {
  const [opened, known] = [await openClusterRecord(context, cluster), await context.store.nodes()];
  if (!opened.ok) return opened;
  if (!known.ok) return known;
  const record = opened.value;
  const pins = withoutPinsOf(record.otherSites, known.value);
  const assigned = assignHubAddresses(cluster, listStoredHubAddresses(cluster, record.get(), pins));
  if (!assigned.ok) return assigned;
  const hubAddresses = assigned.value;
  const findTunnelPin = ({ name }: ClusterMachine): PinnedNode | undefined => {
    const address = hubAddresses.get(name);
    return address === undefined ? undefined : findPinAtAddress(pins, { name, address });
  };
  if (cluster.hub !== undefined && (findHeldNetwork(record.get()) || cluster.machines.some(findTunnelPin))) {
    const own = record.get().hubNetwork === cluster.hub.network ? record.get() : { machines: {} };
    const machines = cluster.machines.map((machine) => ({
      machine,
      pin: findTunnelPin(machine) ?? findRecordedPin(pins, own, machine),
    }));
    record.select(machines);
    return ok({ record, machines, hubAddresses });
  }
  const stored = cluster.machines.map((machine) => ({
    machine,
    pin: machine.address === undefined ? findRecordedPin(pins, record.get(), machine) : findPinAtAddress(pins, machine),
  }));
  // A recorded pin has lost its name if the machine was reinstalled and then enrolled at another address.
  const sought = new Set(stored.flatMap(({ machine, pin }) => ((machine.address ?? pin?.name) ? [] : machine.name)));
  const names = pins.flatMap(({ name = "", address }) => (sought.has(name) ? address : []));
  const results =
    names.length === 0 ? ok([]) : await queryNodeStatuses(context, { names, withinMs: IDENTITY_TIMEOUT_MS });
  if (!results.ok) return results;
  const identified = stored.map(({ machine, pin }) => {
    const reporting = results.value.filter(
      ({ pinned, status }) =>
        pinned?.name === machine.name && status.ok && status.value.node.macAddresses.includes(machine.mac ?? ""),
    );
    return { machine, pin: reporting.length === 1 ? reporting[0]?.pinned : pin };
  });
  record.select(identified);
  const [namesake, ...others] = record.listOthers().map((each) => each.record);
  const isUnidentified = record.path() === undefined && identified.every(({ pin }) => pin === undefined);
  if (isMoving && isUnidentified && namesake && others.length === 0 && namesake.hubNetwork === cluster.hub?.network) {
    const recorded = cluster.machines.map((machine) => ({ machine, pin: findRecordedPin(pins, namesake, machine) }));
    record.select(recorded);
    return ok({ record, machines: recorded, hubAddresses });
  }
  const machines = identified.map(({ machine, pin }) => {
    const mayPresume = pin === undefined && sought.has(machine.name) && !hasOtherRecordedMac(record.get(), machine);
    return { machine, pin: mayPresume ? presumePinByName(pins, identified, machine) : pin };
  });
  return ok({ record, machines, hubAddresses });
}
