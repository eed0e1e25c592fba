/** Looks for the machines of a backed-up cluster that may still run it. */
import type { NodeAnswer } from "../../../api/wire.ts";
import { getMachineEndpoint, isControllerMachine } from "../../../config/cluster/model.ts";
import { ipRangesOverlap, isSameIpAddress } from "../../../config/values/ip.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import type { Known } from "../../engine/model.ts";
import { IDENTITY_TIMEOUT_MS, queryNodeStatuses } from "../../nodes/query-nodes.ts";
import { withoutPinsOfOtherClusters } from "../../store/other-clusters.ts";
import { type PinnedNode, nodeHasName } from "../../store/pins.ts";
import type { CheckedBackup, InspectedMachine, OldController } from "../model.ts";
import { listBackedUpWorkers } from "../plan/restore.ts";
import type { ApplySession } from "../session.ts";
import { SILENT_CODES } from "./departures.ts";

/**
 * Lists every controller that the backup, a later backup, the file or the store knows, because each may have joined since
 * the others were written. A controller is left out only if one of the machines that respond is proven to be it.
 */
export function listSilentControllers(
  session: ApplySession,
  machines: readonly InspectedMachine[],
  backup: CheckedBackup,
): readonly OldController[] {
  const [{ cluster, record }, { manifest }] = [session, backup];
  const listed = new Set(cluster.machines.map(({ name }) => name.toLowerCase()));
  const workers = listBackedUpWorkers({ backup });
  const mayBeController = (name: string): boolean => !listed.has(name) && !workers.includes(name);
  const recorded = Object.entries(record.get().machines).flatMap(([name, { wasInService, isController, host }]) =>
    wasInService !== false && (isController ?? mayBeController(name.toLowerCase())) ? { name, address: host } : [],
  );
  // A name may have passed to another machine since one of these was written, so each address is checked.
  const located = [...recorded, ...backup.laterControllers.filter(({ address }) => address), ...manifest.controllers];
  const known = new Set(located.map(({ name }) => name.toLowerCase()));
  const named = [...cluster.machines.filter(isControllerMachine), ...backup.laterControllers].flatMap(({ name }) =>
    known.has(name.toLowerCase()) ? [] : { name, address: record.get().machines[name]?.host },
  );
  return [...manifest.controllers, ...located, ...named].flatMap(({ name, address }) =>
    isAccountedFor(session, machines, manifest, { name, address }) ? [] : { name, address, isRunning: false },
  );
}

/** Returns true if the old controller's own hardware responds as a blank machine, which proves that it is gone. */
function isAccountedFor(
  { record }: ApplySession,
  machines: readonly InspectedMachine[],
  { controllers, machineId }: CheckedBackup["manifest"],
  { name, address }: Pick<OldController, "name" | "address">,
): boolean {
  const { mac, fingerprint, host, meshAddress } = record.get().machines[name] ?? {};
  const maker = controllers.find((each) => each.isSelf && each.name === name);
  const isRecorded = ({ pin, status }: InspectedMachine): boolean =>
    (pin.fingerprint === fingerprint || (mac !== undefined && status.macAddresses.includes(mac))) &&
    ![host, meshAddress].some((recorded) => areNeighbors(recorded, address));
  const isMaker = ({ pin, status }: InspectedMachine): boolean =>
    maker !== undefined &&
    status.machineID === machineId &&
    [maker.address, getMachineEndpoint(pin)?.host].includes(address);
  return machines.some((one) => !one.status.bootstrapped && (isRecorded(one) || isMaker(one)));
}

/** Two addresses in one network are two machines. In different networks, they may be two interfaces of one. */
const areNeighbors = (first: string | undefined, second: string | undefined): boolean =>
  first !== undefined &&
  second !== undefined &&
  !isSameIpAddress(first, second) &&
  ipRangesOverlap(`${first}/${first.includes(":") ? 64 : 24}`, second);

export interface RunningMachines {
  readonly controllers: readonly OldController[];
  /** The workers that run, although the file has a blank machine in their place. */
  readonly workers: readonly OldController[];
}

/** The founder probes only the addresses in the backup. The store also knows machines that moved or joined since. */
export async function findRunningMachines(
  { context, record, cluster }: ApplySession,
  machines: readonly InspectedMachine[],
  { manifest, laterControllers }: CheckedBackup,
): Promise<Known<RunningMachines>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const isRecorded = (pin: PinnedNode): boolean =>
    Object.values(record.get().machines).some(({ fingerprint }) => fingerprint === pin.fingerprint);
  const blank = machines.flatMap(({ status, machine }) => (status.bootstrapped ? [] : machine.name.toLowerCase()));
  const names = [...[...manifest.controllers, ...laterControllers].map(({ name }) => name), ...blank];
  const namesakes = pins.value.filter((pin) => !isRecorded(pin) && names.some((name) => nodeHasName(pin, name)));
  const suspects = [
    ...pins.value.filter(isRecorded),
    ...(await withoutPinsOfOtherClusters(context, namesakes, manifest.cluster.id)),
  ].filter(({ address, fingerprint }) =>
    machines.every(({ pin }) => pin.address !== address && pin.fingerprint !== fingerprint),
  );
  const addresses = suspects.map(({ address }) => address);
  const results =
    suspects.length === 0
      ? ok([])
      : await queryNodeStatuses(context, { names: addresses, withinMs: IDENTITY_TIMEOUT_MS });
  if (!results.ok) return results;
  // A node that cannot read its certificates reports no cluster ID.
  const isMember = (pin: PinnedNode, { bootstrapped, clusterID }: NodeAnswer): boolean =>
    bootstrapped && (clusterID === undefined ? isRecorded(pin) : clusterID === manifest.cluster.id);
  const workers = cluster.machines.filter(({ role }) => role === "worker");
  // A machine of this cluster that responds without a status may be a controller.
  const mayBeOldController = (pin: PinnedNode, { code }: AppError): boolean =>
    !SILENT_CODES.includes(code) && isRecorded(pin) && !workers.some(({ name }) => nodeHasName(pin, name));
  const running = results.value.flatMap(({ name, pinned, status }) => {
    if (!pinned || !(status.ok ? isMember(pinned, status.value.node) : mayBeOldController(pinned, status.error)))
      return [];
    const { hostname = name, role } = status.ok ? status.value.node : {};
    return { role, machine: { name: hostname, address: getMachineEndpoint(pinned)?.host, isRunning: true } };
  });
  return ok({
    controllers: running.flatMap(({ role, machine }) => (role === "worker" ? [] : machine)),
    workers: running.flatMap(({ role, machine }) =>
      role === "worker" && blank.includes(machine.name.toLowerCase()) ? machine : [],
    ),
  });
}
