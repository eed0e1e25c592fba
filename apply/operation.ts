/** One apply as an operation: begun, carried out, waiting where it has to, and ended with what became of it. */
import { inlineSecrets, secretFields } from "../config/secrets.ts";
import type { Document } from "../config/document.ts";
import { type AppError, appError, formatError } from "../kit/app-error.ts";
import type { Result } from "../kit/result.ts";
import type { Secret } from "../kit/secret.ts";
import { waitForMembers } from "../k0s/cluster/ask.ts";
import type { Requester } from "../state/model.ts";
import { beginRun, type Run, takeOver } from "../state/runner.ts";
import { isAwaited, notConfirmed, objectionTo, waitingMessage } from "./confirmation.ts";
import { applyDocument, type ApplyOutcome, type ApplyPorts, concludeApply } from "./apply-document.ts";
import { nodeFingerprintKey } from "./fingerprint-key.ts";
import { type Hold, TAKEN_BACK, type Wait } from "./hold.ts";
import { inputHash, secretFingerprints } from "./input-hash.ts";
import { recoverApplies } from "./recover.ts";
import { type ApplyDependencies, busy, refused, type ServiceOutcome, type Work } from "./service/model.ts";
import { applySteps } from "./steps.ts";
import { markAwaited, readRecords } from "./undo/undo.ts";
import type { Awaited, Made, NewCa } from "./undo/model.ts";
import { untilItWaits } from "./waiting.ts";
import { recordTogether } from "./transaction.ts";

const HOLD_MS = 60 * 60_000;

/** `hold`: for a request that is coordinated, or to be confirmed. */
export async function runOperation(dependencies: ApplyDependencies, work: Work, hold?: Hold): Promise<ServiceOutcome> {
  const { requester, isCoordinated, confirmWithinMs } = work.request;
  const waits = isCoordinated === true ? "hold" : confirmWithinMs === undefined ? undefined : "confirm";
  const run = beginRun(dependencies, "apply", requester, applySteps(work.plan, waits, isFollower(work)));
  if (!run.ok) return busy(run.error);
  return endOperation(run.value, await recoverAndApply(dependencies, run.value, work, hold), work.answer);
}

async function recoverAndApply(
  dependencies: ApplyDependencies,
  run: Run,
  work: Work,
  hold?: Hold,
): Promise<ApplyOutcome> {
  const { state, timeoutMs } = dependencies;
  const { baseline, document } = work;
  const recovered = await recoverApplies(dependencies);
  if (!recovered.ok) return { status: "failed", error: recovered.error };
  // What was finished just now is another baseline than the one that was planned on.
  if (state.baseline.get()?.document.id !== baseline.document.id) {
    return { status: "failed", error: appError("changed-in-between", "somebody applied in between; plan again") };
  }
  const { requester } = work.request;
  const ports = {
    ...portsOf(dependencies, run, { requester, ...newCaIn(work) }),
    ...(hold === undefined ? {} : waitingPorts(dependencies, run, work, hold)),
  };
  const before = work.answer.controlPlane?.members;
  const settle = before === undefined ? undefined : () => waitForMembers(ports, before);
  return applyDocument(
    {
      operation: run.id,
      plan: work.plan,
      document,
      text: work.request.document,
      secrets: inlineSecrets(document),
      rendered: baseline.rendered,
      sourceSha256: baseline.document.sha256,
      inputsWith: (secrets) => inputsOf(dependencies, work, secrets),
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    },
    {
      ...ports,
      ...(settle === undefined ? {} : { settle }),
      ...(isFollower(work) ? { isFollower: true as const } : {}),
    },
  );
}

/** Whether another of the controllers that get the document leads afterwards: a leader that restarts leads no more. */
function isFollower({ request, baseline, plan, answer }: Work): boolean {
  if (request.isCoordinated !== true) return false;
  return answer.controlPlane?.leader?.toLowerCase() !== baseline.hostname.toLowerCase() || plan.restarts.length > 0;
}

const newCaIn = ({ newCa }: { readonly newCa?: NewCa }): { readonly newCa?: NewCa } =>
  newCa === undefined ? {} : { newCa };

interface Author {
  readonly requester: Requester;
  readonly newCa?: NewCa;
}

function portsOf(dependencies: ApplyDependencies, { report, onStep }: Run, author: Author): ApplyPorts {
  const { host, paths } = dependencies;
  return { host, paths, report, onStep, record: (made) => recordBaseline(dependencies, author, made) };
}

/** Where it waits, and for what. */
function waitingPorts(
  dependencies: ApplyDependencies,
  run: Run,
  work: Work,
  hold: Hold,
): Pick<ApplyPorts, "hold" | "confirm"> {
  const { host, state, paths, holdFor } = dependencies;
  const { requester, confirmWithinMs } = work.request;
  if (confirmWithinMs === undefined) {
    const late = appError("given-up", "nobody said that k0s may restart with it", {
      hint: "the other controllers may have it already: apply to all of them again",
    });
    const sleep = holdFor ?? ((signal) => host.clock.sleep(HOLD_MS, signal));
    return { hold: () => hold.wait(run, { sleep, late, message: "written; waiting until every controller has it" }) };
  }
  return {
    async confirm(made, record) {
      const untilMs = host.clock.monotonicMs() + confirmWithinMs;
      const byConnection = work.request.isConfirmedByConnection === true ? ({ isByConnection: true } as const) : {};
      const awaited: Awaited = { ...made, requester, bootId: state.bootId, untilMs, ...newCaIn(work), ...byConnection };
      const marked = await markAwaited(host, paths.stateDir, record, awaited);
      if (!marked.ok) return marked;
      return hold.wait(run, confirmationOf(dependencies, run.id, awaited));
    },
  };
}

function confirmationOf(dependencies: ApplyDependencies, operation: string, awaited: Awaited): Wait {
  const { host, holdFor, lastConnection } = dependencies;
  const leftMs = awaited.untilMs - host.clock.monotonicMs();
  const since = lastConnection?.() ?? 0;
  return {
    sleep: holdFor ?? ((signal) => host.clock.sleep(leftMs, signal)),
    late: notConfirmed(),
    message: waitingMessage(operation, awaited, host.clock.nowMs() + leftMs),
    objection: (teller) => objectionTo(teller, awaited, since),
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
          confirm: () => hold.wait(run, confirmationOf(dependencies, run.id, awaited)),
        };
        const before = { record, runs: new Map() };
        const outcome = await concludeApply(timeoutMs === undefined ? {} : { timeoutMs }, ports, before, awaited);
        return endOperation(run, outcome, answer);
      },
    });
  }
}

const fieldsOf = (document: Document): ReadonlySet<string> => new Set(secretFields(document).map(({ path }) => path));

function inputsOf(
  { host, state }: ApplyDependencies,
  { baseline, document }: Work,
  secrets: ReadonlyMap<string, Secret>,
): Pick<Made, "inputHash" | "secretFingerprints"> {
  const fingerprintKey = nodeFingerprintKey(state.meta, host.random);
  // What an apply neither reads nor writes is as it was: keys of overlays, and files that an older release rendered.
  const known = Object.entries(baseline.secretFingerprints).filter(([field]) => fieldsOf(document).has(field));
  const fingerprints = { ...Object.fromEntries(known), ...secretFingerprints(secrets, fingerprintKey) };
  const isHandedOver = state.handover.done() !== undefined;
  const hash = inputHash({ ...baseline, document, secrets: fingerprints, fingerprintKey, isHandedOver });
  return { inputHash: hash, secretFingerprints: fingerprints };
}

/** Document, baseline and, with a new CA, the claim: one moment. */
function recordBaseline(
  { host, state }: ApplyDependencies,
  { requester, newCa }: Author,
  { text, rendered, inputHash: hash, secretFingerprints: fingerprints }: Made,
): Result<void, AppError> {
  const atMs = host.clock.nowMs();
  return recordTogether(state, () => {
    const baseline = state.baseline.get();
    if (baseline === undefined) throw new Error("there is no baseline to replace");
    const document = state.documents.add({ text, atMs, requester, origin: "apply" });
    state.baseline.set({ ...baseline, document, inputHash: hash, secretFingerprints: fingerprints, rendered, atMs });
    if (newCa === undefined) return;
    state.claim.replace({ ...newCa, atMs, by: "document" });
    const message = `the operator CA ${newCa.fingerprint} is obeyed from now on, and no other`;
    state.events.add({ atMs, kind: "ca-rotated", severity: "warning", message });
  });
}

/** Ends the operation, and answers with `answer` or with why it did not succeed. */
function endOperation(run: Run, outcome: ApplyOutcome, answer: Work["answer"]): ServiceOutcome {
  const operation = run.id;
  if (outcome.status === "reconciled" || outcome.status === "unchanged") {
    run.succeed({ kind: "applied", severity: "info", message: `operation ${operation} applied a document` });
    return { kind: "answer", answer: { ...answer, operation } };
  }
  const failureReason = formatError(outcome.error);
  const isTakenBack = outcome.status === "rolled-back" && outcome.error.code === TAKEN_BACK;
  const phase = isTakenBack ? "cancelled" : outcome.status === "rolled-back" ? "rolled-back" : "failed";
  const message = `operation ${operation} ${phase}: ${outcome.error.message}`;
  run.end({ phase, failureReason }, { kind: "apply-failed", severity: "error", message });
  switch (outcome.status) {
    case "rolled-back":
      return refused(409, isTakenBack ? TAKEN_BACK : "rolled-back", `the change was taken back: ${failureReason}`, {
        operation,
      });
    case "chart-failed":
    case "manifests-refused":
      return refused(409, outcome.status, `the document is applied, but ${failureReason}`, { operation });
    case "stuck":
      return refused(503, "stuck", failureReason, { operation });
    case "failed":
      return refused(
        outcome.error.code === "k0s-config" ? 400 : 503,
        outcome.error.code,
        `nothing was changed: ${failureReason}`,
        { operation },
      );
    default:
      return outcome satisfies never;
  }
}
