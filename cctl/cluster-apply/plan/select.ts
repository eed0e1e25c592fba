/** Decides which machine creates the cluster, and which members a new machine would stand in for. */
import { type ClusterMachine, isControllerMachine } from "../../../config/cluster/model.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import type { ClusterMember } from "../../engine/model.ts";
import type { FoundingMachine, StoredClusterRecord } from "../../store/cluster-record.ts";
import {
  type ApplyRequest,
  type ClusterSnapshot,
  type InspectedMachine,
  formatMachineNames,
  isController,
  isNamedIn,
  listSkippedMachines,
  planProblem,
} from "../model.ts";
import type { ApplySession } from "../session.ts";

/** True if the machine's installation or first boot is under way. */
export const isBeingSetUp = ({ status, current }: InspectedMachine): boolean =>
  !status.bootstrapped &&
  current !== undefined &&
  (status.operation !== undefined || status.setup?.state === "running" || status.setup?.state === "done");

/** A machine that is being set up takes another document only while it waits, perhaps for a mistyped name. */
export const keepsItsDocument = (one: InspectedMachine & { readonly text: string }): boolean =>
  isBeingSetUp(one) && (one.status.setup?.state !== "waiting" || one.current?.text === one.text);

const hasFoundingDocument = (one: InspectedMachine): boolean =>
  isController(one) && one.current !== undefined && one.current.document.join === undefined;

/**
 * Chooses the machine that creates the cluster, or none if the cluster exists. A machine that already has such a
 * document stays the founder, even if it failed, because it may have created the datastore.
 */
export function chooseFounder(
  machines: readonly InspectedMachine[],
  { restore }: ApplyRequest,
): {
  readonly founder: string | undefined;
  readonly problems: readonly Finding[];
} {
  const controllers = machines.filter(isController);
  const founding = controllers.filter((one) => !one.status.bootstrapped && hasFoundingDocument(one));
  const exists = machines.some(({ status }) => status.bootstrapped && status.role !== "worker");
  // A machine that is being set up keeps its document, so it can only join.
  const free = controllers.find((one) => !one.status.bootstrapped && !one.machine.hasOwnJoin && !isBeingSetUp(one));
  const founder = exists ? undefined : (founding.find(isBeingSetUp) ?? founding[0] ?? free);
  const rivals = founding.filter((one) => one !== founder && isBeingSetUp(one));
  const members = machines.filter(({ status }) => status.bootstrapped);
  const problems: Finding[] = [];
  if (rivals.length > 0) {
    const message = `a second cluster is being created on ${formatMachineNames(rivals)}, whose document has no join`;
    problems.push(planProblem("second-cluster", message, "wait until it has finished, then run `cctl reset` on it"));
  }
  if (!exists && founder === undefined) {
    const message =
      "no controller in the file is in service or can create the cluster, because each has a document with join";
    problems.push(planProblem("no-founder", message, "list the controller that creates or created the cluster"));
  }
  if (!exists && members.length > 0 && restore === undefined) {
    const message = `no controller in the file is in service, but these workers already belong to a cluster: ${formatMachineNames(members)}`;
    const hint =
      "list a running controller, add --restore to restore the cluster from its backup, or reset the workers to start a new cluster";
    problems.push(planProblem("no-controller", message, hint));
  }
  return { founder: founder?.machine.name, problems };
}

/**
 * Refuses the flags that speak of an existing cluster if no controller of it responds. Without this check, a blank
 * controller in the file would create a new, empty cluster.
 */
export function checkClusterIsReachable(
  machines: readonly InspectedMachine[],
  snapshot: Pick<ClusterSnapshot, "cluster" | "request">,
): readonly Finding[] {
  if (machines.some(({ status }) => status.bootstrapped && status.role !== "worker")) return [];
  const { remove, replace, restore } = snapshot.request;
  const leaving = restore === undefined ? [...remove, ...replace].join(", ") : "";
  const skipped = listSkippedMachines(snapshot).filter(isControllerMachine);
  // A skipped controller may only be off, and then nothing has to be restored.
  if (leaving !== "" && skipped.length === 0) {
    const message = `cannot remove or replace ${leaving}: no controller in the file is in service`;
    const hint =
      "list a controller that stays; if all are lost, add --restore to restore the cluster from its backup, or leave out the flag to create a new cluster";
    return [planProblem("last-controller", message, hint)];
  }
  if (skipped.length === 0) return [];
  const message = `cannot skip ${skipped.map(({ name }) => name).join(", ")}: no other controller in the file is in service`;
  const hint =
    "start a controller and leave out --skip; to create or restore a cluster without a machine, take it out of the file";
  return [planProblem("controller-skipped", message, hint)];
}

/**
 * Returns the reasons for not creating a cluster while the machine that was told to create it is missing from the file.
 * A wiped machine has a new fingerprint, so its address or MAC address identifies it too. Its name does not.
 */
export function checkFoundingMachineListed(
  machines: readonly InspectedMachine[],
  founding: FoundingMachine | undefined,
  recordPath: string,
): readonly Finding[] {
  if (founding === undefined) return [];
  const isListed = machines.some(
    ({ machine, pin }) =>
      pin.fingerprint === founding.fingerprint ||
      (["address", "mac"] as const).some((key) => founding[key] !== undefined && founding[key] === machine[key]),
  );
  if (isListed) return [];
  const message = `refusing to create a second cluster: an earlier run told ${founding.name} (${founding.address ?? founding.mac}) to create this cluster, and that machine is not in the file`;
  const details = [
    "hint: list it again, or list another controller that is in service",
    "hint: if that cluster is lost, add --restore to restore it from its backup",
    "hint: if this is another cluster, choose another name for it in cluster.name",
  ];
  const hint = `if you have wiped that cluster and want to start again, delete ${recordPath}`;
  return [{ ...planProblem("second-cluster", message, hint), details }];
}

/**
 * Returns the records that may describe the same cluster although they share no machine with the file. Two clusters of
 * one name are separate for certain only if they do not share an endpoint.
 */
export const filterRecordsOfEndpoint = (
  records: readonly StoredClusterRecord[],
  endpoint: string | undefined,
): readonly StoredClusterRecord[] =>
  records.filter(({ record }) => record.endpoint === undefined || record.endpoint === endpoint);

export const findMemberOfName = (
  { machine }: Pick<InspectedMachine, "machine">,
  members: readonly ClusterMember[],
): ClusterMember | undefined => members.find(({ name }) => name === machine.name.toLowerCase());

/** Returns true if the first boot failed because the node name is in use. 0.2.2 sends no error code, so its text is matched. */
const wasRefusedItsName = ({ status: { setup } }: InspectedMachine): boolean =>
  setup?.errorCode === undefined
    ? setup?.error?.some((line) => /(?<!whether )a node named \S+ already exists in the cluster/.test(line)) === true
    : setup.errorCode === "name-taken";

/**
 * Returns the member that has the name of this new machine, if it must leave before the machine can join. Like the
 * first boot, this lets a machine that was reset or reinstalled take its own Node back.
 */
export function findOtherMachineOfName(
  one: InspectedMachine,
  members: readonly ClusterMember[],
): ClusterMember | undefined {
  const { status, current } = one;
  const member = status.bootstrapped ? undefined : findMemberOfName(one, members);
  // A machine that has its document may have added this etcd member itself.
  if (member === undefined || (member.isController && current === undefined)) return member;
  if (wasRefusedItsName(one)) return member;
  const { machineID = status.machineID, systemUUID, ready } = member.node ?? {};
  const mayBeReinstalled = systemUUID !== undefined && systemUUID === status.systemUUID;
  return machineID === status.machineID || (mayBeReinstalled && ready === false) ? undefined : member;
}

const NEW_ROUTER_HINT =
  "if the router was replaced, put the addresses that their consoles show into the file, and press f at each if a firewall admits only the old subnet (docs/guides/router-replaced.md)";

/** Returns the way to go on without the machines that do not respond, if there is one. */
export function suggestWithoutMachines(
  { cluster, request, record, initialPins }: ApplySession,
  missing: readonly ClusterMachine[],
): string | undefined {
  const isAway = (machine: ClusterMachine): boolean => missing.includes(machine) || isNamedIn(request.skip, machine);
  const isReplaced = (machine: ClusterMachine): boolean => isNamedIn(request.replace, machine);
  const controllers = cluster.machines
    .filter(isControllerMachine)
    .filter((one) => record.get().machines[one.name]?.wasInService ?? isReplaced(one));
  // A store without a record knows the other controllers only by their pins.
  const survivors = cluster.machines
    .filter((one) => isControllerMachine(one) && !isAway(one) && !isReplaced(one))
    .filter(({ name }) => record.get().machines[name]?.wasInService ?? initialPins.get(name) !== undefined);
  const lost = controllers.filter((one) => !survivors.includes(one)).map(({ name }) => name);
  const [survivor] = survivors;
  if (survivor !== undefined && lost.length >= survivors.length) {
    const node = initialPins.get(survivor.name)?.address ?? survivor.name;
    return `etcd has no quorum without ${lost.join(", ")}, so if that loss is permanent, first run: cctl cluster recover ${node}`;
  }
  if (missing.some(isReplaced)) return "--replace needs the new machine to be running";
  if (cluster.machines.every(isAway)) return controllers.length === 0 ? undefined : NEW_ROUTER_HINT;
  return `to change only the others: ${request.command} --skip ${missing.map(({ name }) => name).join(",")}`;
}
