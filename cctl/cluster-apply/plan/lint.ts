/** Finds the reasons for refusing a plan, from the state that the machines report. */
import { canHaveMultipleControllers, changesClusterContent } from "../../../diff/cluster-content.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { checkAllControllersListed } from "../../cluster/controllers.ts";
import { type ClusterMember, type Known, type NodeSnapshot, runsControlPlane } from "../../engine/model.ts";
import { lintDeferredErrors } from "./deferred-errors.ts";
import {
  type ApplyRequest,
  type ClusterSnapshot,
  type InspectedMachine,
  type PlannedMachine,
  formatMachineNames,
  isController,
  isNamedIn,
  listSkippedControllers,
  listUnlistedMembers,
  planProblem,
  problemFromError,
  listSkippedMachines,
} from "../model.ts";
import { warnIfBackupWouldFail } from "./leave-single.ts";
import { findOtherMachineOfName, isBeingSetUp } from "./select.ts";
import { lintMissingBackup } from "./missing-backup.ts";

export const MEMBERS_UNKNOWN_HINT =
  "run `cctl status` on the controllers to find the cause, then run this command again; if etcd has permanently lost quorum, first run `cctl cluster recover CONTROLLER`";

/** Returns the reasons for refusing a machine before its dry run. `text` is its new document. */
export function lintMachine(
  one: InspectedMachine & { readonly text: string },
  members: Known<readonly ClusterMember[]>,
  request: ApplyRequest,
): readonly Finding[] {
  const { machine, status, current, client } = one;
  if (status.bootstrapped) return lintPendingChange(one);
  if (status.phase === "degraded")
    return [planProblem("degraded", "the node is degraded", `cctl status ${client.name}`)];
  if (!members.ok) {
    // A join that failed halfway can cost etcd its quorum, and only finishing it brings the member list back.
    if (isBeingSetUp(one) || current?.text === one.text) return [];
    const message = `cannot add ${machine.name} while the cluster's members are unknown: no controller could list them`;
    return [planProblem("members-unknown", message, MEMBERS_UNKNOWN_HINT)];
  }
  const other = findOtherMachineOfName(one, members.value);
  if (other === undefined || isNamedIn(request.replace, machine)) return [];
  const role = other.isController ? "controller" : "node";
  const message = `the cluster still has a ${role} named ${machine.name}, but this machine is not that ${role}`;
  const hint = `correct the name or the address, or put this machine in its place: ${request.command} --replace ${machine.name}`;
  return [planProblem("name-taken", message, hint)];
}

/** The plan rolls back a change that this operator left unconfirmed, as an interrupted run does, but nobody else's. */
export function lintPendingChange({ pending, client }: NodeSnapshot): readonly Finding[] {
  if (pending === undefined) return [];
  if (pending.requester.kind === "operator" && pending.requester.fingerprint === client.own) return [];
  const message = `another operator's change is awaiting confirmation (operation ${pending.id})`;
  const hint = `keep it with \`cctl confirm ${client.name}\`, or roll it back with \`cctl cancel ${client.name}\``;
  return [planProblem("busy", message, hint)];
}

/** Returns the reasons for refusing a plan that concern several machines. */
export const lintCluster = (snapshot: ClusterSnapshot): readonly Finding[] => {
  const skipProblems = lintSkippedControllers(snapshot);
  return [
    ...(skipProblems.length > 0 ? skipProblems : lintSharedChange(snapshot)),
    ...lintDeferredErrors(snapshot),
    ...lintNewControllers(snapshot),
    ...lintOtherDeadControllers(snapshot),
    ...lintLastController(snapshot),
    ...lintEndpointHolder(snapshot),
    ...lintMissingBackup(snapshot),
  ];
};

/** Returns the controllers that are in service, and still are after the plan's resets. */
export const listStayingControllers = ({ machines }: Pick<ClusterSnapshot, "machines">): readonly PlannedMachine[] =>
  machines.filter((one) => runsControlPlane(one) && one.action !== "replace");

/** A worker has the `volumes` block too, but changes it with the rest of its document. */
export const changesSharedSettings = (one: PlannedMachine): boolean =>
  isController(one) && changesClusterContent(one.answer?.fields ?? []);

/** A controller that misses a shared change reverts it when it becomes the leader, or takes the virtual IP too. */
function lintSkippedControllers(snapshot: ClusterSnapshot): readonly Finding[] {
  const skipped = listSkippedControllers(snapshot);
  const names = skipped.map(({ name }) => name).join(", ");
  const shared = listStayingControllers(snapshot).flatMap(({ answer }) =>
    (answer?.fields ?? []).filter((field) => changesClusterContent([field]) || field.path.startsWith("ha.")),
  );
  const joining = snapshot.machines.filter((one) => isController(one) && one.action === "set-up");
  const { movesAll } = snapshot.request;
  if (skipped.length === 0 || (!movesAll && shared.length + joining.length === 0)) return [];
  const reason = movesAll
    ? "all controllers must move"
    : shared.length > 0
      ? `all controllers must change ${[...new Set(shared.map(({ path }) => path))].join(", ")} together`
      : `${formatMachineNames(joining)} can join only while all controllers are up`;
  const hint = `start ${names} and leave out --skip; if a controller is gone for good, delete it from the file and pass --remove NAME instead`;
  return [planProblem("controller-skipped", `cannot skip ${names}: ${reason}`, hint)];
}

/** Add-ons, manifests and k0s settings can change only on all controllers together. */
function lintSharedChange(snapshot: ClusterSnapshot): readonly Finding[] {
  const controllers = listStayingControllers(snapshot);
  const hasEtcd = controllers.some(({ document }) => canHaveMultipleControllers(document));
  if (!controllers.some(changesSharedSettings) || !hasEtcd) return [];
  if (controllers.some(({ answer, move }) => answer === undefined || move !== undefined)) return [];
  // The member whose name a new machine has would count as missing, although the file lists that name.
  if (snapshot.machines.some(({ problems }) => problems.some(({ code }) => code === "name-taken"))) return [];
  const leaving = new Set(snapshot.departures.map(({ name }) => name));
  const listed = checkAllControllersListed(
    controllers.map(({ client, status, answer: { controlPlane } = {} }) => ({
      label: client.label,
      hostname: status.hostname,
      ...(controlPlane && {
        controlPlane: {
          ...controlPlane,
          members: controlPlane.members.filter((name) => !leaving.has(name.toLowerCase())),
        },
      }),
    })),
  );
  if (listed.ok) return [];
  const hint = formatUnlistedControllersHint(snapshot);
  return [{ ...problemFromError(listed.error), ...(listed.error.code === "not-all" && { hint }) }];
}

function listUnlistedControllers(snapshot: ClusterSnapshot): readonly string[] {
  const unlisted = listUnlistedMembers(snapshot);
  return unlisted.ok ? unlisted.value.flatMap((member) => (member.isController ? member.name : [])) : [];
}

const formatUnlistedControllersHint = (snapshot: ClusterSnapshot): string =>
  `list every controller in the file, or remove the others: ${[snapshot.request.command, ...listUnlistedControllers(snapshot)].join(" --remove ")}`;

/** A controller that has left the file would not learn a new one as its mesh peer or VRRP peer. */
function lintNewControllers(snapshot: ClusterSnapshot): readonly Finding[] {
  // While the members are unknown, lintMachine refuses every new machine.
  const missing = listUnlistedControllers(snapshot);
  const joining = snapshot.machines.filter((one) => {
    const { ha, wireguard } = one.document;
    const hasPeers = ha.unicastPeers.length > 0 || wireguard.some(({ nodeAddress }) => nodeAddress);
    return isController(one) && (one.action === "set-up" || one.action === "replace") && hasPeers;
  });
  if (missing.length === 0 || joining.length === 0) return [];
  const message = `cannot add ${formatMachineNames(joining)}: every controller must list a new one as a peer, but the file lacks ${missing.join(", ")}`;
  return [planProblem("not-all", message, formatUnlistedControllersHint(snapshot))];
}

/** Removing a dead controller does not make room for a restart or a join while yet another one is down. */
function lintOtherDeadControllers({ departures, machines }: ClusterSnapshot): readonly Finding[] {
  const leaving = new Set(departures.map(({ name }) => name));
  const down = new Set(
    departures.flatMap(({ alsoDown = [] }) => alsoDown.filter((name) => !leaving.has(name.toLowerCase()))),
  );
  const blocked = machines.filter(
    (one) => isController(one) && (one.action === "set-up" || one.answer?.restarted.includes("k0scontroller") === true),
  );
  if (down.size === 0 || blocked.length === 0) return [];
  const message = `cannot join or restart ${formatMachineNames(blocked)} while these controllers are down too: ${[...down].join(", ")}`;
  return [
    planProblem("members-silent", message, "start them, or delete them from the file and pass --remove NAME for each"),
  ];
}

/** The cluster's objects exist only on its controllers. */
function lintLastController(snapshot: ClusterSnapshot): readonly Finding[] {
  const last = snapshot.machines.filter((one) => runsControlPlane(one) && one.action === "replace");
  if (last[0] === undefined || listStayingControllers(snapshot).length > 0) return [];
  const message = `cannot replace ${formatMachineNames(last)}: no other controller in service would keep the cluster's data`;
  if (listSkippedMachines(snapshot).some(({ role }) => role !== "worker"))
    return [planProblem("last-controller", message, "start a controller that stays, and leave out --skip")];
  const hint = `add another controller first, or replace one at a time; the last one needs a restore, which starts with: cctl backup ${last[0].client.name}`;
  return [planProblem("last-controller", message, hint, ...warnIfBackupWouldFail(last[0]))];
}

/** Without a virtual IP or a load balancer, the endpoint is the address of one controller. */
function lintEndpointHolder({ departures, machines }: ClusterSnapshot): readonly Finding[] {
  const endpoint = machines.find(runsControlPlane)?.current?.document.cluster.endpoint;
  const isKept = machines.some(
    (one) => isController(one) && getMachineEndpoint(one.isThroughTunnel ? one.machine : one.pin)?.host === endpoint,
  );
  const holder = departures.find(({ member, traces }) => member?.isController === true && traces.host === endpoint);
  if (endpoint === undefined || holder === undefined || isKept) return [];
  const message = `cannot remove ${holder.name}: its address ${endpoint} is the cluster's endpoint, which all nodes connect to`;
  return [
    planProblem("endpoint", message, "give that address to a new controller in the file, so that it stays in use"),
  ];
}
