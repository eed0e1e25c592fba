/** Gathers what `cctl cluster apply` plans from: the machines, their cluster, and each node's own dry run. */
import { ok } from "../../../lib/core/result.ts";
import { type ClusterMember, type Known, listMembers, runsControlPlane } from "../../engine/model.ts";
import { readClusterState } from "../../engine/snapshot.ts";
import type { ClusterSnapshot, InspectedMachine } from "../model.ts";
import { refuseFoundMachines } from "../plan/identity.ts";
import { chooseFounder, keepsItsDocument } from "../plan/select.ts";
import type { ApplySession } from "../session.ts";
import { findAndClaimMachines } from "./claim.ts";
import { checkDepartures, findDepartures } from "./departures.ts";
import { renderDocuments } from "./documents.ts";
import { dryRunMachines } from "./dry-run.ts";
import { inspectMachines } from "./inspect.ts";
import { dryRunTaints } from "./labels.ts";
import { planVolumeRestores } from "./restore-volumes.ts";
import { openSecretReader } from "./secrets.ts";
import { addStrandedVolumes } from "./stranded-volumes.ts";

/** Changes nothing, apart from claiming the new machines and having them generate their mesh keys. */
export async function discoverCluster(session: ApplySession): Promise<Known<ClusterSnapshot>> {
  const { context, cluster, request, record } = session;
  const claimed = await findAndClaimMachines(session);
  const found = claimed.ok ? await inspectMachines(session, claimed.value) : claimed;
  if (!found.ok) return found;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const refusal = refuseFoundMachines(session, found.value, pins.value);
  if (refusal) return ok({ cluster, request, founder: undefined, members: ok([]), departures: [], ...refusal });

  const facts = { cluster, request, ...chooseFounder(found.value), members: await readMembers(found.value) };
  const leaving = await findDepartures(session, found.value, facts.members);
  if (!leaving.ok) return leaving;
  const rendered = await renderDocuments(session, found.value, { ...facts, departures: leaving.value });
  if (!rendered.ok) return rendered;
  const secrets = await openSecretReader(session, rendered.value, facts);
  if (!secrets.ok) return secrets;

  const { read, vrrpPassword } = secrets.value;
  const isUnfinished = rendered.value.some((one) => keepsItsDocument(one) && one.current?.text !== one.text);
  const tried = await dryRunMachines(rendered.value, { ...facts, isUnfinished }, read);
  if (!tried.ok) return tried;
  const checked = await checkDepartures(session, { ...facts, machines: tried.value }, leaving.value);
  const departures = await addStrandedVolumes(session, tried.value, checked);
  const withVolumes = await planVolumeRestores(session, { ...facts, machines: tried.value });
  const machines = await dryRunTaints(context, { ...facts, machines: withVolumes, departures });
  const namesakes = record.listOthers().flatMap((other) => Object.values(other.record.machines));
  const isNameShared = namesakes.some(({ wasInService }) => wasInService);
  return ok({ ...facts, machines, departures, isUnfinished, vrrpPassword, isNameShared });
}

async function readMembers(machines: readonly InspectedMachine[]): Promise<Known<readonly ClusterMember[]>> {
  if (!machines.some(runsControlPlane)) return ok([]);
  const state = await readClusterState(machines);
  return state.ok ? ok(listMembers(state.value)) : state;
}
