/** Finds the machines of a cluster file in the local node list. It changes nothing in the store. */
import type { ClusterFile, ClusterMachine } from "../../config/cluster/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { findPinAtAddress, findRecordedPin, hasOtherRecordedMac, presumePinByName } from "../store/cluster-select.ts";
import { type OpenRecord, openClusterRecord } from "../store/open-cluster-record.ts";
import type { PinnedNode } from "../store/pins.ts";
import { listReportedMacs } from "./identity.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "./query-nodes.ts";

export interface ClusterPins {
  readonly record: OpenRecord;
  /** The machines in the file's order. `pin` is undefined if the machine is not in the local node list. */
  readonly machines: readonly { readonly machine: ClusterMachine; readonly pin: PinnedNode | undefined }[];
}

/**
 * A machine with an address is the node that is pinned there. One with only a MAC address is the node in the cluster's
 * record, or else the node of that name that reports this MAC address.
 */
export async function findClusterPins(
  context: CctlContext,
  cluster: ClusterFile,
): Promise<Result<ClusterPins, AppError>> {
  const [opened, known] = [await openClusterRecord(context, cluster), await context.store.nodes()];
  if (!opened.ok) return opened;
  if (!known.ok) return known;
  const [record, pins] = [opened.value, known.value];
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
        pinned?.name === machine.name && status.ok && listReportedMacs(status.value.node)?.includes(machine.mac ?? ""),
    );
    return { machine, pin: reporting.length === 1 ? reporting[0]?.pinned : pin };
  });
  record.select(identified);
  const machines = identified.map(({ machine, pin }) => {
    const mayPresume = pin === undefined && sought.has(machine.name) && !hasOtherRecordedMac(record.get(), machine);
    return { machine, pin: mayPresume ? presumePinByName(pins, identified, machine) : pin };
  });
  return ok({ record, machines });
}
