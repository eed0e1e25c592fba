/** One apply as an operation: begun, carried out, waiting where it has to, and ended with what became of it. */
import { inlineSecrets, secretFields } from "../config/secrets.ts";
import type { Document } from "../config/document.ts";
import { type AppError, appError, formatError } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import type { Secret } from "../lib/core/secret.ts";
import { waitForMembers } from "../k0s/cluster/ask.ts";
import { beginRun, type Run, takeOver } from "../state/runner.ts";
import { isAwaited, notConfirmed, objectionTo, objectionToReach, waitingMessage } from "./confirmation.ts";
import { applyDocument, type ApplyEnd, type ApplyPorts, concludeApply } from "./apply-document.ts";
import { nodeFingerprintKey } from "./fingerprint-key.ts";
import { type Hold, TAKEN_BACK, type Wait } from "./hold.ts";
import { inputHash, secretFingerprints } from "./input-hash.ts";
import { noteMove, tellEtcd, waitForArrival } from "./move/arrive.ts";
import { recoverApplies } from "./recover.ts";
import { type ApplyDependencies, busy, refused, type ApplyOutcome, type PlannedApply } from "./service/model.ts";
import { applySteps } from "./steps.ts";
import { markAwaited, readRecords } from "./undo/undo.ts";
import type { Awaited, Made, NewCa, UndoRecord } from "./undo/model.ts";
import { untilItWaits } from "./waiting.ts";
import { recordTogether } from "./transaction.ts";

const HOLD_MS = 60 * 60_000;

/** `hold`: for a request that is coordinated, or to be confirmed. */
export async function runOperation(
  dependencies: ApplyDependencies,
  planned: PlannedApply,
  hold?: Hold,
): Promise<ApplyOutcome> {
  const { requester, isCoordinated, confirmWithinMs } = planned;
  const waits = isCoordinated === true ? "hold" : confirmWithinMs === undefined ? undefined : "confirm";
  const run = beginRun(dependencies, "apply", requester, applySteps(planned.plan, waits, isFollower(planned)));
  if (!run.ok) return busy(run.error);
  const end = await recoverAndApply(dependencies, run.value, planned, hold);
  const outcome = endOperation(run.value, end, planned.answer);
  if (planned.isInTurn === true && end.status === "reconciled") {
    const { host, state } = dependencies;
    const message = `changed in turn with other nodes: ${planned.answer.fields.map(({ path }) => path).join(", ")}`;
    state.events.add({ atMs: host.clock.nowMs(), kind: "cluster-changed", severity: "info", message });
  }
  return outcome;
}

async function recoverAndApply(
  dependencies: ApplyDependencies,
  run: Run,
  planned: PlannedApply,
  hold?: Hold,
): Promise<ApplyEnd> {
  const { state, timeoutMs } = dependencies;
  const { baseline, proposal } = planned;
  const recovered = await recoverApplies(dependencies);
  if (!recovered.ok) return { status: "failed", error: recovered.error };
  // What was finished just now is another baseline than the one that was planned on.
  if (state.baseline.get()?.document.id !== baseline.document.id) {
    return { status: "failed", error: appError("changed-in-between", "somebody applied in between; plan again") };
  }
  const ports = {
    ...portsOf(dependencies, run, planned),
    ...(hold === undefined ? {} : waitingPorts(dependencies, run, planned, hold)),
  };
  const before = planned.answer.controlPlane?.members;
  const { move } = planned.plan;
  const arrive =
    move && (() => waitForArrival(ports, { document: proposal, hostname: baseline.hostname, to: move.to }));
  const settle = arrive ?? (before && (() => waitForMembers(ports, before)));
  return applyDocument(
    {
      ...planned,
      operation: run.id,
      secrets: inlineSecrets(proposal),
      rendered: baseline.rendered,
      sourceSha256: baseline.document.sha256,
      baselineId: baseline.document.id,
      inputsWith: (secrets) => inputsOf(dependencies, planned, secrets),
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    },
    {
      ...ports,
      ...(settle === undefined ? {} : { settle }),
      ...(isFollower(planned) ? { isFollower: true as const } : {}),
    },
  );
}

/** Whether another of the controllers that get the document leads afterwards: a leader that restarts leads no more. */
function isFollower({ isCoordinated, baseline, plan, answer }: PlannedApply): boolean {
  if (isCoordinated !== true) return false;
  return answer.controlPlane?.leader?.toLowerCase() !== baseline.hostname.toLowerCase() || plan.restarts.length > 0;
}

const newCaIn = ({ newCa }: { readonly newCa?: NewCa }): { readonly newCa?: NewCa } =>
  newCa === undefined ? {} : { newCa };

function portsOf(
  dependencies: ApplyDependencies,
  { report, onStep }: Run,
  author: Pick<PlannedApply, "requester" | "newCa">,
): ApplyPorts {
  const { host, paths, state } = dependencies;
  const record: ApplyPorts["record"] = (made) => recordBaseline(dependencies, author, made);
  return { host, paths, report, onStep, record, tellEtcd: () => tellEtcd(host, state) };
}

/** Where it waits, and for what. */
function waitingPorts(
  dependencies: ApplyDependencies,
  run: Run,
  planned: PlannedApply,
  hold: Hold,
): Pick<ApplyPorts, "hold" | "isLast" | "confirm"> {
  const { host, state, paths, holdFor } = dependencies;
  const { requester, confirmWithinMs } = planned;
  if (confirmWithinMs === undefined) {
    const late = appError("given-up", "nobody said that k0s may restart with it", {
      hint: "the other controllers may have it already: apply to all of them again",
    });
    const sleep = holdFor ?? ((signal) => host.clock.sleep(HOLD_MS, signal));
    const message = "written; waiting until every controller has it";
    return { hold: () => hold.wait(run, { sleep, late, message }), isLast: hold.isLast };
  }
  return {
    async confirm(made, record) {
      const untilMs = host.clock.monotonicMs() + confirmWithinMs;
      const byConnection = planned.isConfirmedByConnection === true ? ({ isByConnection: true } as const) : {};
      const awaited: Awaited = {
        ...made,
        requester,
        bootId: state.bootId,
        untilMs,
        ...newCaIn(planned),
        ...byConnection,
      };
      const marked = await markAwaited(host, paths.stateDir, record, awaited);
      if (!marked.ok) return marked;
      return hold.wait(run, confirmationOf(dependencies, record, awaited));
    },
  };
}

function confirmationOf(dependencies: ApplyDependencies, record: UndoRecord, awaited: Awaited): Wait {
  const { host, holdFor, lastConnection } = dependencies;
  const left = (): number => awaited.untilMs - host.clock.monotonicMs();
  const leftMs = left();
  const since = lastConnection?.() ?? 0;
  return {
    sleep: holdFor ?? ((signal) => host.clock.sleep(leftMs, signal)),
    leftMs: left,
    late: notConfirmed(),
    message: waitingMessage(record.operation, awaited, host.clock.nowMs() + leftMs),
    objection: (teller) => objectionTo(teller, awaited, since) ?? objectionToReach(teller, record),
    ...(awaited.newCa === undefined ? {} : { newCa: awaited.newCa.operatorCA }),
    ...(awaited.isByConnection === undefined ? {} : { isByConnection: true as const }),
  };
}

/** At the start of the program: waits on for what an earlier one of this boot has made. */
export async function goOnWaiting(dependencies: ApplyDependencies): Promise<void> {
  const { host, state, paths, timeoutMs } = dependencies;
  const records = await readRecords(host, paths.stateDir);
  if (!records.ok) return;
  const now = { bootId: state.bootId, monotonicMs: host.clock.monotonicMs() };
  for (const record of records.value) {
    const { operation, awaited } = record;
    if (awaited === undefined || !isAwaited(record, now)) continue;
    const run = takeOver(dependencies, operation);
    const answer = {
      status: "reconciled",
      fields: [],
      restarted: record.restarts,
      files: [],
      consequences: [],
      warnings: [],
    } as const;
    await untilItWaits(state, {
      answer,
      run: async (hold) => {
        const ports: ApplyPorts = {
          ...portsOf(dependencies, run, awaited),
          confirm: () => hold.wait(run, confirmationOf(dependencies, record, awaited)),
        };
        const before = { record, runs: new Map() };
        const end = await concludeApply(timeoutMs === undefined ? {} : { timeoutMs }, ports, before, awaited);
        return endOperation(run, end, answer);
      },
    });
  }
}

const fieldsOf = (proposal: Document): ReadonlySet<string> => new Set(secretFields(proposal).map(({ path }) => path));

function inputsOf(
  { host, state }: ApplyDependencies,
  { baseline, proposal, plan: { move } }: PlannedApply,
  secrets: ReadonlyMap<string, Secret>,
): Pick<Made, "inputHash" | "secretFingerprints" | "moved"> {
  const fingerprintKey = nodeFingerprintKey(state.meta, host.random);
  // What an apply neither reads nor writes is as it was: keys of overlays, and files that an older release rendered.
  const known = Object.entries(baseline.secretFingerprints).filter(([field]) => fieldsOf(proposal).has(field));
  const fingerprints = { ...Object.fromEntries(known), ...secretFingerprints(secrets, fingerprintKey) };
  const isHandedOver = state.handover.done() !== undefined;
  const node = { ...baseline, addresses: move?.addresses ?? baseline.addresses };
  const hash = inputHash({ ...node, document: proposal, secrets: fingerprints, fingerprintKey, isHandedOver });
  const moved = move && { moved: { addresses: move.addresses, hasPeerAddress: move.hasPeerAddress } };
  return { inputHash: hash, secretFingerprints: fingerprints, ...moved };
}

/** Document, baseline and, with a new CA, the claim: one moment. */
function recordBaseline(
  { host, state }: ApplyDependencies,
  { requester, newCa }: Pick<PlannedApply, "requester" | "newCa">,
  { text, rendered, inputHash: hash, secretFingerprints: fingerprints, moved }: Made,
): Result<void, AppError> {
  const atMs = host.clock.nowMs();
  return recordTogether(state, () => {
    const baseline = state.baseline.get();
    if (baseline === undefined) throw new Error("there is no baseline to replace");
    const document = state.documents.add({ text, atMs, requester, origin: "apply" });
    const node = { ...baseline, addresses: moved?.addresses ?? baseline.addresses };
    state.baseline.set({ ...node, document, inputHash: hash, secretFingerprints: fingerprints, rendered, atMs });
    if (moved !== undefined) noteMove(state, baseline.addresses, moved, atMs);
    if (newCa === undefined) return;
    state.claim.replace({ ...newCa, atMs, by: "document" });
    const message = `the operator CA ${newCa.fingerprint} is obeyed from now on, and no other`;
    state.events.add({ atMs, kind: "ca-rotated", severity: "warning", message });
  });
}

/** Ends the operation, and answers with `answer` or with why it did not succeed. */
function endOperation(run: Run, end: ApplyEnd, answer: PlannedApply["answer"]): ApplyOutcome {
  const operation = run.id;
  if (end.status === "reconciled" || end.status === "unchanged") {
    run.succeed({ kind: "applied", severity: "info", message: `operation ${operation} applied a document` });
    return { kind: "answer", answer: { ...answer, operation } };
  }
  const failureReason = formatError(end.error);
  const isTakenBack = end.status === "rolled-back" && end.error.code === TAKEN_BACK;
  const phase = isTakenBack ? "cancelled" : end.status === "rolled-back" ? "rolled-back" : "failed";
  const message = `operation ${operation} ${phase}: ${end.error.message}`;
  run.end({ phase, failureReason }, { kind: "apply-failed", severity: "error", message });
  switch (end.status) {
    case "rolled-back":
      return refused(409, isTakenBack ? TAKEN_BACK : "rolled-back", `the change was taken back: ${failureReason}`, {
        operation,
      });
    case "chart-failed":
    case "etcd-untold":
    case "manifests-refused":
      return refused(409, end.status, `the document is applied, but ${failureReason}`, { operation });
    case "stuck":
      return refused(503, "stuck", failureReason, { operation });
    case "failed":
      return refused(
        end.error.code === "k0s-config" ? 400 : 503,
        end.error.code,
        `nothing was changed: ${failureReason}`,
        { operation },
      );
    default:
      return end satisfies never;
  }
}
