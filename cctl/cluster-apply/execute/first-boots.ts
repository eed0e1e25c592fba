/**
 * Brings new machines into service. All get their documents at once, so that they install and prepare their disks in
 * parallel. A machine joins only when it gets its token: the controllers one at a time, and then the workers.
 */
import { selectMachinePreferences } from "../../../api/restore-conflict.ts";
import { JOIN_TOKEN_SECRET } from "../../../config/cluster/render.ts";
import { secretFilePath } from "../../../config/secrets/secret-files.ts";
import { type AppError, fail, formatError, hasErrorCode } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { sendFirstDocument } from "../../actions/first-document.ts";
import { sendRecoveryKeyIfNeeded } from "../../actions/recovery-key.ts";
import { unlockVolumesDuring } from "../../actions/volume-restore.ts";
import type { NodeClient } from "../../client/client.ts";
import { type JoinRole, createSharedJoinTokens } from "../../cluster/join-tokens.ts";
import { type DeferredToken, type FirstBootWatch, POLL_INTERVAL_MS, followFirstBoot } from "../../cluster/join.ts";
import { passOnRevocations } from "../../cluster/pass-on-revocations.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import type { Run } from "../../engine/run.ts";
import { forgetMediaKey } from "../../media/keys.ts";
import { MAX_CONCURRENT_NODES } from "../../nodes/many-nodes.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import { toPrepareRestoreBody } from "../discover/restore.ts";
import {
  type CheckedBackup,
  type ClusterPlan,
  type MachinePhase,
  type PlannedMachine,
  formatMachineNames,
  isController,
} from "../model.ts";
import { type ApplySession, findCurrentClient, interruptedFailure } from "../session.ts";
import { followMovedMachine } from "./save-machines.ts";
import { createFirstBootUploader } from "./uploads.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";
import { isDatastoreOnDataDisk } from "../../../api/datastore-disk.ts";
import { toDatastoreFields } from "../plan/conflicts.ts";
import { toEarlierValuesHeader } from "../plan/deferred-errors.ts";

/** With many machines, each is polled less often, so that the total rate of requests stays the same. */
const MACHINES_AT_FULL_RATE = 20;
const WAITING_STATE = "has its document, and is not in service yet";

interface FirstBoots {
  readonly session: ApplySession;
  readonly run: Run;
  readonly backup?: CheckedBackup | undefined;
  readonly intervalMs: number;
  /** Aborted when the run ends. */
  readonly signal: AbortSignal;
}

const needsToken = ({ document }: PlannedMachine): boolean =>
  document.join?.tokenFrom?.file === secretFilePath(JOIN_TOKEN_SECRET);

const joinRoleOf = (planned: PlannedMachine): JoinRole => (isController(planned) ? "controller" : "worker");

export async function runFirstBoots(
  session: ApplySession,
  run: Run,
  plan: ClusterPlan,
  { nodes: machines }: MachinePhase<"join">,
): Promise<Result<unknown, AppError>> {
  const notified = await passOnRevocations(run, machines, ({ action }) => action === "continue");
  const sent = notified.ok ? await sendDocuments(session, run, plan) : notified;
  if (!sent.ok) return sent;
  const stop = new AbortController();
  const boots: FirstBoots = {
    session,
    run,
    intervalMs: POLL_INTERVAL_MS * Math.max(1, machines.length / MACHINES_AT_FULL_RATE),
    signal: AbortSignal.any([stop.signal, session.context.io.signal]),
  };
  const failures = new Map<PlannedMachine, AppError>();
  const joined = new Set<PlannedMachine>();
  const finished = new Set<PlannedMachine>();
  const issuers = run.controllers.map(({ client }) => client);
  const tokenFor = createSharedJoinTokens(session.context, issuers, boots.signal);
  /** Creates the tokens ahead of their use, because a controller responds slowly while another one joins etcd. */
  const prepareTokens = (): void => {
    const waiting = machines.filter((one) => needsToken(one) && !joined.has(one));
    if (issuers.length > 0) for (const role of new Set(waiting.map(joinRoleOf))) void tokenFor(role);
  };
  const start = async (one: PlannedMachine, after: PlannedMachine | undefined): Promise<void> => {
    const findPredecessor = () => (after === undefined || joined.has(after) ? undefined : after.machine.name);
    const obtain = () => {
      // The token is a change also for a machine that got its document in an earlier run.
      run.changes.set(one, "", WAITING_STATE);
      return tokenFor(joinRoleOf(one));
    };
    const result = await bringIntoService(boots, one, { findPredecessor, obtain }, () => joined.add(one));
    if (result.ok) {
      joined.add(one);
      finished.add(one);
      run.changes.set(
        one,
        "",
        one.machine.name === plan.founder
          ? `${plan.expectedCluster ? "started" : "created"} the cluster`
          : "joined the cluster",
      );
      if (!isController(one)) return;
      issuers.push(result.value);
      if (issuers.length === 1) prepareTokens();
    } else if (!boots.signal.aborted) {
      failures.set(one, result.error);
      run.changes.set(one, "", "has its document, but its setup failed");
      // No further token is sent, because the cluster does not have the planned set of controllers.
      if (isController(one)) stop.abort();
    }
  };
  const isFounder = ({ machine }: PlannedMachine): boolean => machine.name === plan.founder;
  const controllers = machines.filter(isController).toSorted((a, b) => Number(isFounder(b)) - Number(isFounder(a)));
  prepareTokens();
  const predecessors = new Map(controllers.map((one, at) => [one, controllers[at - 1]]));
  // All machines are followed together, because each waits for its own turn to join.
  await forEachNode(run, [...controllers, ...machines.filter((one) => !isController(one))], {
    batchSize: machines.length,
    work: async (one) => ok(await start(one, isController(one) ? predecessors.get(one) : controllers.at(-1))),
  });
  stop.abort();
  if (session.context.io.signal.aborted) return interruptedFailure();
  return failures.size === 0 ? ok(undefined) : summarizeFailures(machines, failures, finished);
}

/** The other machines install meanwhile, and then wait for their tokens. */
export async function restoreFounder(
  session: ApplySession,
  run: Run,
  plan: ClusterPlan,
): Promise<Result<unknown, AppError>> {
  const [founder, backup] = [plan.machines.find(({ label }) => label === plan.founder), plan.restore?.backup];
  if (founder === undefined || backup === undefined) throw new Error("a restore was planned without its founder");
  const sent = await sendDocuments(session, run, plan);
  if (!sent.ok) return sent;
  const { signal } = session.context.io;
  run.changes.set(founder, "", WAITING_STATE);
  const restored = await bringIntoService({ session, run, backup, intervalMs: POLL_INTERVAL_MS, signal }, founder);
  if (!restored.ok)
    return signal.aborted
      ? interruptedFailure()
      : summarizeFailures([founder], new Map([[founder, restored.error]]), new Set());
  const status = isDatastoreOnDataDisk(founder.document) ? await restored.value.get("/v1/node") : undefined;
  const usesDisk = status?.ok === true && status.value.json.restore?.usesDisk === true;
  run.changes.set(
    founder,
    "",
    `restored the cluster from ${usesDisk ? "the datastore on its data disk" : backup.name}`,
  );
  return restored;
}

async function sendDocuments(session: ApplySession, run: Run, plan: ClusterPlan): Promise<Result<unknown, AppError>> {
  const machines = plan.machines.filter(({ action }) => action === "set-up");
  const failures = new Map<PlannedMachine, AppError>();
  const received: PlannedMachine[] = [];
  const send = async (one: PlannedMachine): Promise<void> => {
    const { machine, client, text, secrets, current, answer, bundles = [] } = one;
    const body = {
      document: text,
      secrets,
      ...(plan.request.acknowledgesPatch ? { acknowledge: true } : {}),
      ...toDatastoreFields(plan, one),
    };
    const prepared = await prepareFirstBoot(session, plan, one);
    const headers = {
      ...toK0sConsentHeader(plan.request.k0sConsent),
      ...toEarlierValuesHeader(one),
      ...(bundles.length > 0 && { "Corium-Await": "images" }),
    };
    const response = prepared.ok ? await sendFirstDocument(client, body, answer, headers) : prepared;
    // A machine that has just rebooted from its disk may have started on the same document by itself.
    const hasStarted = !response.ok && response.error.code === "busy" && current?.text === text;
    if (!response.ok && hasErrorCode(response.error, "unreachable", "interrupted"))
      run.changes.set(one, "", "may have its document");
    if (!response.ok && !hasStarted) return void failures.set(one, response.error);
    run.changes.set(one, "", WAITING_STATE);
    received.push(one);
    if (machine.mac !== undefined) session.installedMacs.add(machine.mac);
    session.report(machine.name, "got its document");
  };
  // The founder goes first: the other documents make sense only if it has its own.
  const founder = machines.find(({ machine }) => machine.name === plan.founder);
  if (founder !== undefined) {
    const { name, address, mac } = founder.machine;
    const foundingMachine = {
      name,
      fingerprint: founder.pin.fingerprint,
      ...(address && { address }),
      ...(mac && { mac }),
    };
    // The record is written first, because the document may arrive even if this run never sees the response.
    const saved = await session.record.save([], { foundingMachine });
    if (!saved.ok) return saved;
    await send(founder);
  }
  const others = failures.size === 0 ? machines.filter((one) => one !== founder) : [];
  await forEachNode(run, others, { batchSize: MAX_CONCURRENT_NODES, work: async (one) => ok(await send(one)) });
  const recorded = await session.record.save(received.map(({ machine }) => [machine.name, { isDocumentSent: true }]));
  if (session.context.io.signal.aborted) return interruptedFailure();
  return failures.size === 0 ? recorded : summarizeFailures(machines, failures, new Set());
}

/** Sends what must be on the machine before its document, because the document starts it. */
async function prepareFirstBoot(
  { context, changes }: ApplySession,
  { restore, founder, request }: ClusterPlan,
  one: PlannedMachine,
): Promise<Result<unknown, AppError>> {
  const { client, text, volumeRestore } = one;
  const body = restore !== undefined && one.label === founder ? toPrepareRestoreBody(one, restore.backup) : undefined;
  const consent = toK0sConsentHeader(request.k0sConsent);
  const awaiting = body
    ? changes.track(one, "", "waits for the backup", await client.post("/v1/restore/prepare", body, consent))
    : ok(undefined);
  const keySent = awaiting.ok ? await sendRecoveryKeyIfNeeded(context, client, text) : awaiting;
  return keySent.ok && volumeRestore ? client.post("/v1/volume-restore/prepare", volumeRestore.body) : keySent;
}

/** Waits until one machine is in service, and sends its join token once the machine before it has joined. */
async function bringIntoService(
  { session, run, backup, intervalMs, signal }: FirstBoots,
  planned: PlannedMachine,
  turn?: Pick<DeferredToken, "findPredecessor" | "obtain">,
  onJoined = (): unknown => undefined,
): Promise<Result<NodeClient, AppError>> {
  const { context, report } = session;
  const { machine, current } = planned;
  let located = { ...planned, client: findCurrentClient(session, planned) };
  const watch: FirstBootWatch = {
    intervalMs,
    signal,
    onJoined,
    machine: machine.name,
    report: (activity) => report(machine.name, activity),
    upload: createFirstBootUploader(run, planned, backup, session.request),
    token:
      turn && needsToken(planned)
        ? { ...turn, secretName: JOIN_TOKEN_SECRET, mayHaveOldToken: current !== undefined }
        : undefined,
    async relocate() {
      const moved = await followMovedMachine(session, located);
      located = moved ?? located;
      return moved?.client;
    },
  };
  const follow = () => followFirstBoot(context, located.client, watch);
  const result = await followWithVolumeRestore(session, () => located, follow);
  if (!result.ok) {
    // The reason is reported now, because the final error is printed only after the other machines have finished.
    const { message } = stripNodeNameFromError(located.client.label, result.error);
    if (!signal.aborted) report(machine.name, `failed: ${message}`);
    return result;
  }
  report(machine.name, "in service");
  if (machine.mac !== undefined) await forgetMediaKey(context, { kind: "netboot", mac: machine.mac });
  const recorded = await session.record.save([[machine.name, { wasInService: true }]]);
  return recorded.ok ? result : recorded;
}

function summarizeFailures(
  machines: readonly PlannedMachine[],
  failures: ReadonlyMap<PlannedMachine, AppError>,
  finished: ReadonlySet<PlannedMachine>,
): Result<never, AppError> {
  const waiting = machines.filter((one) => !failures.has(one) && !finished.has(one));
  const details = [...failures].flatMap(([{ machine, client }, error]) =>
    `${machine.name}: ${formatError(stripNodeNameFromError(client.label, error))}`.split("\n"),
  );
  if (finished.size > 0) details.push(`in service: ${formatMachineNames([...finished])}`);
  if (waiting.length > 0) details.push(`not in service yet: ${formatMachineNames(waiting)}`);
  return fail(
    [...failures.values()][0]?.code ?? "operation",
    `failed to set up ${formatMachineNames([...failures.keys()])}`,
    {
      details,
      hint: "fix the cause, then run the same command again to continue",
    },
  );
}

/** Follows a first boot, unlocks the copies for it, and reports what it has restored. An earlier run may have planned that. */
async function followWithVolumeRestore(
  { context, volumeData, request, report }: ApplySession,
  locate: () => PlannedMachine,
  follow: () => Promise<Result<NodeClient, AppError>>,
): Promise<Result<NodeClient, AppError>> {
  if (locate().document.backup?.volumes === undefined) return follow();
  const options = { ...volumeData, prefer: selectMachinePreferences(locate().machine.name, request.prefer) };
  const followed = await unlockVolumesDuring(context, options, () => locate().client, follow);
  if (!followed.ok) return followed;
  const status = await followed.value.get("/v1/volume-restore");
  const { name } = followed.value;
  const lines = status.ok
    ? listVolumeRestoreLines(status.value.json, name, "done")
    : [`failed to read which volumes were restored; see cctl events ${name}`];
  for (const line of lines) report(locate().machine.name, line);
  return followed;
}
