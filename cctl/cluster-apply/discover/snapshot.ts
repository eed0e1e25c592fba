/** Takes the snapshot from which `cctl cluster apply` plans: the machines, their cluster, and each node's own dry run. */
import { type ClusterFile, isControllerMachine } from "../../../config/cluster/model.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { type ClusterMember, type Known, listMembers, runsControlPlane } from "../../engine/model.ts";
import { readClusterState } from "../../engine/snapshot.ts";
import { findAndClaimMachines } from "./claim.ts";
import { checkDepartures, findDepartures, toDepartureInPlace } from "./departures.ts";
import { addStrandedVolumes } from "./stranded-volumes.ts";
import { type RenderedMachine, renderDocuments, toMachineRecord } from "./documents.ts";
import { dryRunMachines } from "./dry-run.ts";
import { saveFoundTunnels } from "./hub-store.ts";
import { listMisidentifiedMachines } from "./identity.ts";
import { inspectMachines } from "./inspect.ts";
import { dryRunTaints } from "./labels.ts";
import {
  type ClusterSnapshot,
  type Departure,
  type InspectedMachine,
  isController,
  isDeparturePostponed,
} from "../model.ts";
import { hasMove } from "../plan/move.ts";
import { planVolumeRestores } from "./restore-volumes.ts";
import { savePins } from "./save-pins.ts";
import { type SecretSources, openSecretReader } from "./secrets.ts";
import {
  checkClusterIsReachable,
  checkFoundingMachineListed,
  chooseFounder,
  filterRecordsOfEndpoint,
  findOtherMachineOfName,
  keepsItsDocument,
} from "../plan/select.ts";
import { type ApplySession, interruptedFailure } from "../session.ts";

/** Changes no machine, apart from claiming the new ones and having them generate their mesh keys. */
export async function takeClusterSnapshot(
  session: ApplySession,
  sources: SecretSources,
): Promise<Result<ClusterSnapshot, AppError>> {
  const { context, cluster, request, record } = session;
  const found = await findAndClaimMachines(session);
  const inspected = found.ok ? await inspectMachines(session, found.value) : found;
  if (!inspected.ok) return inspected;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const refused = {
    cluster,
    request,
    machines: [],
    founder: undefined,
    members: ok([]),
    departures: [],
    isPartial: false,
  };
  // Nothing that a wrong machine reports may end up in the store or in another machine's plan.
  const expected = { name: cluster.name, hubNetwork: cluster.hub?.network, otherRecords: record.listOthers() };
  const site = { cluster, request, record: record.get(), pins: pins.value };
  const wrong = listMisidentifiedMachines(expected, inspected.value, site);
  if (wrong.length > 0) return ok({ ...refused, machines: wrong, problems: [] });
  const unreachable = checkClusterIsReachable(inspected.value, session);
  if (unreachable.length > 0) return ok({ ...refused, problems: unreachable });
  const { founder, problems } = chooseFounder(inspected.value);
  const secondCluster = founder === undefined ? [] : checkNoSecondCluster(session, inspected.value);
  if (secondCluster.length > 0) return ok({ ...refused, problems: [...problems, ...secondCluster] });

  const pinned = await savePins(session, inspected.value);
  if (!pinned.ok) return pinned;
  const members = await readMembers(pinned.value);
  const leaving = await findDepartures(session, pinned.value, members);
  if (!leaving.ok) return leaving;
  const rendered = await renderDocuments(session, pinned.value, { founder, members, departures: leaving.value });
  if (!rendered.ok) return rendered;
  const secrets = await openSecretReader(session, rendered.value, { ...sources, isNewCluster: founder !== undefined });
  if (!secrets.ok) return secrets;
  const saved = await saveRecord(session, rendered.value, {
    founder,
    members,
    vrrpPassword: secrets.value.vrrpPassword,
  });
  const tunnels = saved.ok ? await saveFoundTunnels(session, rendered.value) : saved;
  if (!tunnels.ok) return tunnels;

  const isUnfinished = rendered.value.some((one) => keepsItsDocument(one) && one.current?.text !== one.text);
  const readSecret = secrets.value.read;
  const machines = await dryRunMachines(session, rendered.value, { founder, members, isUnfinished, readSecret });
  if (context.io.signal.aborted) return interruptedFailure();
  if (!machines.ok) return machines;
  const inPlace = machines.value.filter(({ action }) => action === "replace");
  const checked = await checkDepartures(session, machines.value, [
    ...leaving.value.map((one) => withSuccessorRecord(one, rendered.value)),
    ...inPlace.map((one) => toDepartureInPlace(one, members)),
  ]);
  const departures = await addStrandedVolumes(session, machines.value, checked);
  const withVolumes = await planVolumeRestores(session, { machines: machines.value, members });
  if (context.io.signal.aborted) return interruptedFailure();
  return ok({
    cluster,
    request,
    machines: await dryRunTaints(context, { machines: withVolumes, members, departures }),
    founder,
    members,
    departures,
    problems,
    isPartial:
      isUnfinished ||
      inPlace.length > 0 ||
      hasMove({ machines: machines.value }) ||
      isDeparturePostponed({ request, members }),
    isNameShared: record
      .listOthers()
      .some((other) => Object.values(other.record.machines).some(({ wasInService }) => wasInService)),
  });
}

async function readMembers(machines: readonly InspectedMachine[]): Promise<Known<readonly ClusterMember[]>> {
  if (!machines.some(runsControlPlane)) return ok([]);
  const state = await readClusterState(machines);
  return state.ok ? ok(listMembers(state.value)) : state;
}

function withSuccessorRecord(departure: Departure, machines: readonly RenderedMachine[]): Departure {
  const successor = machines.find(({ machine }) => machine.name.toLowerCase() === departure.name);
  return successor === undefined ? departure : { ...departure, recordAfter: toMachineRecord(successor) };
}

const findEndpoint = ({ machines }: ClusterFile): string | undefined =>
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

/** Saves what cctl has generated or found out, before any of it is stored on a machine. */
function saveRecord(
  { cluster, record, installedMacs }: ApplySession,
  machines: readonly RenderedMachine[],
  facts: Pick<ClusterSnapshot, "founder" | "members"> & { readonly vrrpPassword: string | undefined },
): Promise<Result<unknown, AppError>> {
  const { members, vrrpPassword } = facts;
  const entries = machines.flatMap((one) => {
    const { name, mac } = one.machine;
    const entry = toMachineRecord(one);
    if (mac !== undefined) installedMacs[entry.isDocumentSent === true ? "add" : "delete"](mac);
    // The record keeps identifying the member of this name until that has been removed.
    const mayBeTaken = members.ok
      ? findOtherMachineOfName(one, members.value) !== undefined
      : !one.status.bootstrapped && record.get().machines[name]?.wasInService === true;
    return mayBeTaken ? [] : [[name, entry] as const];
  });
  const founder =
    facts.founder ?? machines.find((one) => isController(one) && one.document.join === undefined)?.machine.name;
  return record.save(entries, {
    endpoint: findEndpoint(cluster) ?? null,
    ...(founder && { founder }),
    ...(vrrpPassword && { vrrpPassword }),
  });
}
