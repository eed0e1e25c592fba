/** Gathers what `cctl cluster apply` plans from: the machines, their cluster, and each node's own dry run. */
import { ok } from "../../../lib/core/result.ts";
import { type ClusterMember, type Known, listMembers, runsControlPlane } from "../../engine/model.ts";
import { readClusterState } from "../../engine/snapshot.ts";
import type { CheckedBackup, ClusterSnapshot, InspectedMachine, RenderedMachine } from "../model.ts";
import { addVolumeCopies } from "../plan/departure-volumes.ts";
import { refuseFoundMachines } from "../plan/identity.ts";
import { findMissingMoveAll } from "../plan/move-all.ts";
import { chooseFounder, keepsItsDocument } from "../plan/select.ts";
import type { ApplySession } from "../session.ts";
import { inspectApplications } from "./applications.ts";
import { findNewestGoodBackup, findUnusedBackup } from "./backup.ts";
import { findImageBundles } from "./bundles.ts";
import { findAndClaimMachines } from "./claim.ts";
import { checkDepartures, findDepartures } from "./departures.ts";
import { renderDocuments } from "./documents.ts";
import { dryRunMachines } from "./dry-run.ts";
import { inspectMachines } from "./inspect.ts";
import { dryRunTaints } from "./labels.ts";
import { dryRunMoveAll } from "./move-all.ts";
import { planVolumeRestores } from "./restore-volumes.ts";
import { dryRunRestore, resolveRestoreRequest } from "./restore.ts";
import type { ReadSecret } from "../../actions/secrets.ts";
import { openSecretReader, withBackedUpSecrets } from "./secrets.ts";
import { addStrandedVolumes } from "./stranded-volumes.ts";
import { withExpectedCluster } from "../plan/reused-datastore.ts";

/** Changes nothing, apart from claiming the new machines and having them generate their mesh keys. */
export async function discoverCluster(session: ApplySession): Promise<Known<ClusterSnapshot>> {
  const claimed = await findAndClaimMachines(session);
  const found = claimed.ok ? await inspectMachines(session, claimed.value) : claimed;
  if (!found.ok) return found;
  const pins = await session.context.store.nodes();
  if (!pins.ok) return pins;
  const { cluster, request } = session;
  const refusal = refuseFoundMachines(session, found.value, pins.value);
  if (refusal) return ok({ cluster, request, founder: undefined, members: ok([]), departures: [], ...refusal });
  const resolved = await resolveRestoreRequest(session, found.value);
  return resolved.ok ? inspectCluster({ ...session, request: resolved.value }, found.value) : resolved;
}

async function inspectCluster(
  session: ApplySession,
  found: readonly InspectedMachine[],
): Promise<Known<ClusterSnapshot>> {
  const { context, cluster, request, record } = session;
  const facts = { cluster, request, ...chooseFounder(found, request), members: await readMembers(found) };
  const isRestoring = request.restore !== undefined && facts.founder !== undefined;
  // The old members can leave only once the cluster is back, which is a matter for the next plan.
  const leaving = isRestoring ? ok([]) : await findDepartures(session, found, facts.members);
  if (!leaving.ok) return leaving;
  const render = (restored?: CheckedBackup) =>
    renderDocuments(session, found, { ...facts, departures: leaving.value }, restored);
  const drafts = await render();
  if (!drafts.ok) return drafts;
  const unmoved = findMissingMoveAll(drafts.value, request);
  if (unmoved !== undefined) return ok({ ...facts, machines: [], departures: [], problems: [unmoved] });
  const secrets = await openSecretReader(session, drafts.value, facts);
  if (!secrets.ok) return secrets;
  const { read, vrrpPassword } = secrets.value;
  const backup = await findBackupToRestore(session, drafts.value, facts.founder, read);
  if (!backup.ok) return backup;
  // The documents of a restored cluster depend on the inherited settings and the recipients in its backup.
  const rendered = backup.value === undefined ? drafts : await render(backup.value);
  if (!rendered.ok) return rendered;
  const backups = await inspectBackups(session, rendered.value, facts.founder, read, backup.value);
  if (!backups.ok) return backups;

  const isUnfinished = rendered.value.some((one) => keepsItsDocument(one) && one.current?.text !== one.text);
  const readSecret = withBackedUpSecrets(read, backups.value.restore?.backup.secrets);
  const tried = await dryRunMachines(rendered.value, { ...facts, isUnfinished }, readSecret, secrets.value.supplied);
  const moved = tried.ok && request.movesAll ? await dryRunMoveAll(tried.value, request) : tried;
  const supplied = moved.ok ? await findImageBundles(session, moved.value) : moved;
  if (!supplied.ok) return supplied;
  const planned = withExpectedCluster({ ...facts, ...backups.value, machines: supplied.value }, record.get().clusterId);
  const checked = await checkDepartures(session, planned, leaving.value);
  const departures = await addStrandedVolumes(session, planned.machines, checked);
  const withVolumes = await planVolumeRestores(session, planned);
  const machines = await dryRunTaints(context, { ...facts, machines: withVolumes, departures });
  const applications = await inspectApplications(session, machines);
  const namesakes = record.listOthers().flatMap((other) => Object.values(other.record.machines));
  const isNameShared = namesakes.some(({ wasInService }) => wasInService);
  return ok({
    ...planned,
    machines,
    departures: addVolumeCopies({ departures, machines, request }, session.volumeData.mode),
    applications,
    isUnfinished,
    vrrpPassword,
    isNameShared,
  });
}

async function findBackupToRestore(
  session: ApplySession,
  machines: readonly RenderedMachine[],
  founderName: string | undefined,
  readSecret: ReadSecret,
): Promise<Known<CheckedBackup | undefined>> {
  const founder = machines.find(({ machine }) => machine.name === founderName);
  if (founder === undefined || session.request.restore === undefined) return ok(undefined);
  return findNewestGoodBackup(session, { founder, machines, readSecret });
}

/** Only a cluster that does not exist yet has a founder, and only then do its backups matter. */
async function inspectBackups(
  session: ApplySession,
  machines: readonly RenderedMachine[],
  founderName: string | undefined,
  readSecret: ReadSecret,
  backup: CheckedBackup | undefined,
): Promise<Known<Pick<ClusterSnapshot, "restore" | "unusedBackup">>> {
  const founder = machines.find(({ machine }) => machine.name === founderName);
  if (founder === undefined) return ok({});
  const search = { founder, machines, readSecret };
  if (backup === undefined)
    return ok({ unusedBackup: keepsItsDocument(founder) ? undefined : await findUnusedBackup(session, search) });
  session.record.selectById(backup.manifest.cluster.id);
  const restore = await dryRunRestore(session, search, backup);
  return restore.ok ? ok({ restore: restore.value }) : restore;
}

async function readMembers(machines: readonly InspectedMachine[]): Promise<Known<readonly ClusterMember[]>> {
  if (!machines.some(runsControlPlane)) return ok([]);
  const state = await readClusterState(machines);
  return state.ok ? ok(listMembers(state.value)) : state;
}
