/** Decides what may happen to each machine, from the state that the machines report. */
import type { ClusterFile } from "../../config/cluster/model.ts";
import type { FoundingMachine, StoredClusterRecord } from "../store/cluster-record.ts";
import { type InspectedMachine, type UnlistedMember, formatMachineNames, isController } from "./model.ts";

/** True if the machine's installation or first boot is under way, so that it accepts no other document. */
export const isBeingSetUp = ({ status, current }: InspectedMachine): boolean =>
  !status.bootstrapped &&
  current !== undefined &&
  (status.operation !== undefined || status.setup?.state === "running" || status.setup?.state === "done");

const hasFoundingDocument = (one: InspectedMachine): boolean =>
  isController(one) && one.current !== undefined && one.current.document.join === undefined;

/**
 * Chooses the machine that creates the cluster, or none if the cluster exists. A machine that already has such a
 * document stays the founder, even if it failed, because it may have created the datastore.
 */
export function chooseFounder(machines: readonly InspectedMachine[]): {
  readonly founder: string | undefined;
  readonly problems: readonly string[];
} {
  const controllers = machines.filter(isController);
  const founding = controllers.filter((one) => !one.status.bootstrapped && hasFoundingDocument(one));
  const exists = controllers.some(({ status }) => status.bootstrapped);
  // A machine that is being set up keeps its document, so it can only join.
  const free = controllers.find((one) => !one.machine.hasOwnJoin && !isBeingSetUp(one));
  const founder = exists ? undefined : (founding.find(isBeingSetUp) ?? founding[0] ?? free);
  const rivals = founding.filter((one) => one !== founder && isBeingSetUp(one));
  const members = machines.filter(({ status }) => status.bootstrapped);
  const problems = [
    ...(rivals.length === 0
      ? []
      : [`a second cluster is being created on ${formatMachineNames(rivals)}, whose document has no join`]),
    ...(rivals.length === 0 ? [] : ["  hint: wait until it has finished, then run `cctl reset` on it"]),
    ...(exists || founder !== undefined
      ? []
      : [
          "no controller in the file is in service or can create the cluster, because each has a document with join",
          "  hint: list the controller that creates or created the cluster",
        ]),
    ...(exists || members.length === 0
      ? []
      : [
          `no controller in the file is in service, but these workers already belong to a cluster: ${formatMachineNames(members)}`,
          "  hint: list a running controller, restore one with `cctl restore`, or reset the workers to start a new cluster",
        ]),
  ];
  return { founder: founder?.machine.name, problems };
}

/**
 * Returns the reasons for not creating a cluster while the machine that was told to create it is missing from the file.
 * A wiped machine has a new fingerprint, so its address or MAC address identifies it too. Its name does not.
 */
export function checkFoundingMachineListed(
  machines: readonly InspectedMachine[],
  founding: FoundingMachine | undefined,
  recordPath: string,
): readonly string[] {
  if (founding === undefined) return [];
  const isListed = machines.some(
    ({ machine, pin }) =>
      pin.fingerprint === founding.fingerprint ||
      (["address", "mac"] as const).some((key) => founding[key] !== undefined && founding[key] === machine[key]),
  );
  if (isListed) return [];
  return [
    `refusing to create a second cluster: an earlier run told ${founding.name} (${founding.address ?? founding.mac}) to create this cluster, and that machine is not in the file`,
    "  hint: list it again, or list another controller that is in service",
    "  hint: if this is another cluster, choose another name for it in cluster.name",
    `  hint: if you have wiped that cluster and want to start again, delete ${recordPath}`,
  ];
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

/** Returns the reasons for refusing a machine before its dry run, as lines of text. `text` is its new document. */
export function findMachineProblems(
  one: InspectedMachine & { readonly text: string },
  members: readonly UnlistedMember[] | undefined,
): readonly string[] {
  const { machine, status, current, pending, client } = one;
  if (status.bootstrapped) {
    if (pending === undefined || isOwnChange(one)) return [];
    return [
      `another operator's change is awaiting confirmation (operation ${pending.id})`,
      `  hint: keep it with \`cctl confirm ${client.name}\`, or roll it back with \`cctl cancel ${client.name}\``,
    ];
  }
  if (status.phase === "degraded") return ["the node is degraded", `  hint: cctl status ${client.name}`];
  if (status.setup === undefined) {
    return [
      `the machine runs Corium ${status.os.booted.version}, which cannot report the disks that it would write`,
      "  hint: boot it from a current image",
    ];
  }
  // A join that failed halfway can cost etcd its quorum, and only finishing it brings the member list back.
  if (isBeingSetUp(one) || current?.text === one.text) return [];
  if (members === undefined) {
    return [
      `cannot add ${machine.name} while the cluster's members are unknown: no controller could list them`,
      "  hint: run `cctl status` on the controllers to find the cause, then run this command again",
    ];
  }
  const isStaleMember = current === undefined && members.some((each) => each.isController && isNamed(one, each));
  if (!isStaleMember) return [];
  return [
    `the cluster still has a controller named ${machine.name}, but this machine is not that controller`,
    "  hint: if that controller is gone for good, use `cctl cluster replace`; otherwise correct the name or the address",
  ];
}

/** True if this operator left a change unconfirmed, as an interrupted run does. */
const isOwnChange = ({ pending, client }: InspectedMachine): boolean =>
  pending?.requester.kind === "operator" && pending.requester.fingerprint === client.own;

const isNamed = ({ machine }: Pick<InspectedMachine, "machine">, { name }: UnlistedMember): boolean =>
  machine.name.toLowerCase() === name;

export function findUnlistedMembers(
  { machines }: ClusterFile,
  members: readonly UnlistedMember[] | undefined,
): readonly UnlistedMember[] | undefined {
  const listed = new Set(machines.map(({ name }) => name.toLowerCase()));
  return members?.filter(({ name }) => !listed.has(name));
}
