/** Checks that `cctl cluster apply` has found the machines of its file, before it names or plans any of them. */
import { findDocumentHubAddress, isInHubNetwork } from "../../../config/cluster/hub.ts";
import { type ClusterFile, isControllerMachine } from "../../../config/cluster/model.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { findOtherSite, findWrongMachines, formatCorrectEntryHint } from "../../nodes/identity.ts";
import {
  type ClusterSnapshot,
  type InspectedMachine,
  type PlannedMachine,
  planProblem,
  problemFromError,
} from "../model.ts";
import type { ApplySession } from "../session.ts";
import { lintRestoreRequest } from "./restore.ts";
import {
  checkClusterIsReachable,
  checkFoundingMachineListed,
  chooseFounder,
  filterRecordsOfEndpoint,
  isBeingSetUp,
} from "./select.ts";
import { type SiteFacts, findStrangerOnLan, findUncheckedAddress } from "./tunnel.ts";

/** Returns the reasons for going no further, so that nothing a wrong machine reports ends up in another machine's plan. */
export function refuseFoundMachines(
  session: ApplySession,
  found: readonly InspectedMachine[],
  pins: SiteFacts["pins"],
): Pick<ClusterSnapshot, "machines" | "problems"> | undefined {
  const machines = listMisidentifiedMachines(session, found, { ...session, record: session.record.get(), pins });
  if (machines.length > 0) return { machines, problems: [] };
  const unreachable = [...checkClusterIsReachable(found, session), ...lintRestoreRequest(found, session.request)];
  if (unreachable.length > 0) return { machines, problems: unreachable };
  const { founder, problems } = chooseFounder(found, session.request);
  // A restore has its own check, that no controller of the backed-up cluster runs.
  const secondCluster =
    founder === undefined || session.request.restore !== undefined ? [] : checkNoSecondCluster(session, found);
  return secondCluster.length > 0 ? { machines, problems: [...problems, ...secondCluster] } : undefined;
}

export const findEndpoint = ({ machines }: ClusterFile): string | undefined =>
  machines.find(isControllerMachine)?.settings.cluster.endpoint;

function checkNoSecondCluster(
  { cluster, record }: ApplySession,
  machines: readonly InspectedMachine[],
): readonly Finding[] {
  const own = record.get().foundingMachine;
  if (own !== undefined) return checkFoundingMachineListed(machines, own, record.path() ?? "");
  // Sites behind a hub may all have the same endpoint on their own LANs.
  const neighbors = record.listOthers().filter((other) => other.record.hubNetwork === cluster.hub?.network);
  return filterRecordsOfEndpoint(neighbors, findEndpoint(cluster)).flatMap((other) =>
    checkFoundingMachineListed(machines, other.record.foundingMachine, other.path),
  );
}

function listMisidentifiedMachines(
  { cluster, record }: ApplySession,
  machines: readonly InspectedMachine[],
  site: SiteFacts,
): readonly PlannedMachine[] {
  const expected = { name: cluster.name, hubNetwork: cluster.hub?.network, otherRecords: record.listOthers() };
  const wrong = findWrongMachines(expected, machines);
  return machines.flatMap((one): PlannedMachine | [] => {
    const error = findOtherSite(one, findDocumentHubAddress(one.current?.document), expected) ?? wrong.get(one);
    const problem =
      findOtherDocument(one) ??
      (error && problemFromError(error)) ??
      findNamesake(one, site) ??
      findStrangerOnLan(one, site) ??
      findUncheckedAddress(one, site);
    if (problem === undefined) return [];
    const document = one.machine.settings;
    return { ...one, action: "none", text: "", document, facts: {}, secrets: {}, problems: [problem] };
  });
}

function findOtherDocument(one: InspectedMachine): Finding | undefined {
  const { machine, status, current, pin } = one;
  // A machine that is being set up gets no dry run, so nothing else would keep it from getting a join token.
  if (current === undefined || !(status.bootstrapped || isBeingSetUp(one))) return undefined;
  const { role, node, cluster } = current.document;
  const name = node.name ?? status.hostname;
  // A node in service refuses another role itself, and a worker that was built by hand may not name its cluster.
  const isOtherRole = !status.bootstrapped && role !== machine.role;
  const isOtherCluster = cluster.name !== machine.settings.cluster.name && !(status.bootstrapped && role === "worker");
  if (name.toLowerCase() === machine.name.toLowerCase() && !isOtherRole && !isOtherCluster) return undefined;
  const state = status.bootstrapped ? "in service" : "being set up";
  return planProblem(
    "other-machine",
    `the machine at ${pin.address} is ${state} as ${role} ${name} of cluster ${cluster.name}`,
    status.rehearsal !== undefined
      ? `it runs a rehearsal; to use it for this cluster, first run: cctl reset ${pin.address} --destroy-cluster`
      : `${formatCorrectEntryHint(machine)}; a node takes another name, role or cluster only after \`cctl reset\``,
  );
}

/** Two sites from one template differ in no name, so only the pin or a MAC address shows that they traded addresses. */
function findNamesake({ machine, pin }: InspectedMachine, { cluster, pins }: SiteFacts): Finding | undefined {
  const own = pins.filter(({ fingerprint }) => fingerprint === pin.fingerprint);
  if (own.some(({ address }) => isInHubNetwork(cluster.hub?.network, address))) return undefined;
  if (machine.mac !== undefined) return undefined;
  const expected = pins.find(({ address, name }) => address === pin.address && name === machine.name);
  const [found] = own;
  if (expected === undefined || found === undefined || expected.fingerprint === pin.fingerprint) return undefined;
  return planProblem(
    "other-machine",
    `the machine at ${pin.address} is not the ${machine.name} that you know there, but the node that you know at ${found.address}`,
    `${formatCorrectEntryHint(machine)}; if this is the machine that you mean, run \`cctl trust ${pin.address}\``,
  );
}
