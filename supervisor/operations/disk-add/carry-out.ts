/**
 * Adds disks, arrays and volumes to a node in service, as one operation. After a power cut or a restart of the daemon the
 * same operation goes on, on the disks that were agreed to and on no others. One that fails is taken back.
 */
import { replaceSource } from "../../../apply/apply-document.ts";
import { nodeFingerprintKey } from "../../../apply/fingerprint-key.ts";
import { inputHash } from "../../../apply/input-hash.ts";
import { recoverApplies } from "../../../apply/recover.ts";
import { recordTogether } from "../../../apply/transaction.ts";
import type { Document } from "../../../config/document.ts";
import { ANY_TIME } from "../../../config/load.ts";
import { inlineSecrets } from "../../../config/secrets.ts";
import { type AppError, fail, formatError } from "../../../lib/core/app-error.ts";
import { formatFinding } from "../../../lib/core/finding.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { passphraseFile } from "../../../luks/argv.ts";
import { addedTo, type AdditionPlan, entriesOf, isStepOf } from "../../../provision/storage/add/plan.ts";
import { takeBack } from "../../../provision/storage/add/take-back.ts";
import { execute } from "../../../provision/machine/execute.ts";
import { resolveSecrets } from "../../../provision/first-boot/gather.ts";
import { sameDisks } from "../../../provision/machine/disk-identity.ts";
import { renderStorage } from "../../../provision/storage/render.ts";
import { storageExecutors } from "../../../provision/storage/run-steps.ts";
import { digestFiles } from "../../../provision/first-boot/steps.ts";
import { madeUuids } from "../../../provision/storage/ownership.ts";
import { mdUuid } from "../../../raid/argv.ts";
import type { Requester } from "../../../state/model.ts";
import { type Begun, beginRun, busyWith, cutOff, type Run, takeOver } from "../../../state/runner.ts";
import { passphraseSources, planOnDisks } from "./look.ts";
import type { Addition, DiskAdding, PlannedAddition } from "./model.ts";

const SECRETS = { id: "secrets", title: "get the passphrases" };
const RECORD = { id: "add:record", title: "record what the node runs" };
const TAKE_BACK = { id: "add:take-back", title: "take the new storage out again" };
/** For how long after a boot disks, arrays and mounts may still be coming. */
const BOOT_MS = 180_000;
const POLL_MS = 3_000;

type Done = Promise<Result<void, AppError>>;

interface Underway extends DiskAdding {
  readonly run: Run;
  readonly running: Document;
  readonly proposal: Document;
  readonly added: Document;
}

function remembered({ state }: DiskAdding): Addition | undefined {
  const text = state.meta.get("disk-add");
  return text === undefined ? undefined : (JSON.parse(text) as Addition);
}

function remember({ state }: DiskAdding, addition: Addition): Addition {
  state.meta.set("disk-add", JSON.stringify(addition));
  return addition;
}

function forgetIntents({ state, added }: Underway): void {
  for (const { stepId } of state.journal.intents()) if (isStepOf(added, stepId)) state.journal.forget(stepId);
}

function underway(adding: DiskAdding, run: Run, { runningText, text }: Addition): Underway {
  const [running, proposal] = [runningText, text].map((each) => adding.parse(each, ANY_TIME).document);
  if (running === undefined || proposal === undefined) throw new Error("a document that was read can't be read again");
  return { ...adding, run, running, proposal, added: addedTo(running, proposal) };
}

/** The plan is made true in the background. `ended` rejects when the database is gone: the next daemon goes on. */
export function beginAddition(adding: DiskAdding, planned: PlannedAddition, requester: Requester): Begun {
  const run = beginRun(adding, "disk-add", requester);
  if (!run.ok) return busyWith(run.error);
  return { kind: "begun", operation: run.value.id, ended: begin(adding, run.value, planned, requester) };
}

async function begin(adding: DiskAdding, run: Run, planned: PlannedAddition, requester: Requester): Promise<void> {
  const { request, baseline, plan } = planned;
  // An apply that is left to be finished is known by its baseline, and would be undone under another.
  const recovered = await recoverApplies(adding);
  if (!recovered.ok) return endUnbegun(run, formatError(recovered.error));
  if (adding.state.baseline.get()?.document.id !== baseline.document.id)
    return endUnbegun(run, "somebody applied in between");
  const addition: Addition = {
    ...request,
    runningText: baseline.document.text,
    requester,
    made: plan.owned,
    overwritten: plan.disks.filter(({ isOverwritten }) => isOverwritten).map(({ entry }) => entry),
    shown: uuidsAtStake(plan),
  };
  const at = underway(adding, run, addition);
  const noted = recordTogether(adding.state, () => {
    forgetIntents(at);
    remember(at, addition);
  });
  if (!noted.ok) return endUnbegun(run, noted.error.message);
  return conclude(at, addition, await make(at, addition, plan));
}

function endUnbegun(run: Run, why: string): void {
  const message = `no storage was added, and nothing was changed: ${why}`;
  run.fail(message, { kind: "disk-add-failed", severity: "error", message });
}

/** At the daemon's start: what a power cut left in the middle. */
export async function resumeAddition(adding: DiskAdding, signal?: AbortSignal): Promise<void> {
  const { host, state } = adding;
  const cut = cutOff(state).find(({ kind }) => kind === "disk-add");
  if (cut === undefined) return;
  const run = takeOver(adding, cut.id);
  const addition = remembered(adding);
  if (addition === undefined) return endUnbegun(run, "the machine or the program stopped before the first step");
  const at = underway(adding, run, addition);
  if (state.baseline.get()?.document.text === addition.text) return succeed(at, addition);
  const waitWhile = async (isEarly: () => Promise<boolean>): Promise<void> => {
    while ((await isEarly()) && host.clock.monotonicMs() < BOOT_MS && signal?.aborted !== true)
      await host.clock.sleep(POLL_MS, signal);
  };
  run.report("waiting for the machine's disks");
  await waitWhile(() => isBooting(adding));
  if (addition.failure !== undefined) return signal?.aborted === true ? undefined : giveUp(at, addition.failure);
  await waitWhile(async () => !(await planAgain(at, addition)).ok);
  if (signal?.aborted === true) return;
  const plan = await planAgain(at, addition);
  if (!plan.ok) return conclude(at, addition, plan);
  const now = remember(at, { ...addition, made: plan.value.owned });
  return conclude(at, now, await make(at, now, plan.value));
}

/** The daemon starts before udev has seen the disks. */
async function isBooting({ host }: DiskAdding): Promise<boolean> {
  const target = await host.systemd.status("basic.target");
  return !target.ok || target.value.activeState !== "active";
}

/** A selector or a kernel's name may mean another disk after a boot. */
async function planAgain(at: Underway, addition: Addition): Promise<Result<AdditionPlan, AppError>> {
  const { running, proposal } = at;
  const plan = await planOnDisks(at, { running, proposal, isOwnLost: addition.isOwnLost, isResumed: true });
  if (!plan.ok) return plan;
  const { findings, owned, disks } = plan.value;
  const refusal = findings.find(({ severity }) => severity === "error");
  if (refusal !== undefined) return fail("refused", `it was cut off, and can't go on: ${formatFinding(refusal)}`);
  const isAgreed =
    owned.every((each, index) => sameDisks(each.disks, addition.made[index]?.disks ?? [])) &&
    disks.every(({ entry, isOverwritten }) => !isOverwritten || addition.overwritten.includes(entry));
  if (!isAgreed) return fail("other-disks", "it was cut off, and the disks are not those that were agreed to");
  const ours = madeUuids({ owned: addition.made, intents: [] });
  const stranger = uuidsAtStake(plan.value).find(
    (uuid) => !addition.shown.includes(uuid) && !ours.includes(mdUuid(uuid)),
  );
  if (stranger === undefined) return plan;
  return fail("other-data", `it was cut off, and one of the disks has got data since, under the UUID ${stranger}`);
}

const uuidsAtStake = ({ disks }: AdditionPlan): readonly string[] =>
  disks.flatMap(({ disk, isOverwritten }) => (isOverwritten ? disk.signatures.flatMap(({ uuid }) => uuid ?? []) : []));

async function make(at: Underway, addition: Addition, { steps }: AdditionPlan): Done {
  const { host, state, run, added } = at;
  // A source may give its secret once only: after a cut the one that was kept for the volume will do.
  const sources = passphraseSources(added).map((field) => ({
    ...field,
    fallbackFile: passphraseFile(field.path.slice("luks[".length, field.path.indexOf("]"))),
  }));
  run.plan([...(sources.length === 0 ? [] : [SECRETS]), ...steps, RECORD]);
  const fetched = sources.length === 0 ? ok([]) : await run.step(SECRETS, () => resolveSecrets(host, sources, run));
  if (!fetched.ok) return fetched;
  // The daemon may load no module, and on a node without arrays nobody has. If this fails, mdadm says what it lacks.
  if (added.raid.length > 0) await host.systemd.start("modprobe@md_mod.service");
  const made = await execute(steps, storageExecutors, {
    host,
    secrets: new Map([...inlineSecrets(added), ...fetched.value]),
    journal: state.journal,
    inventory: at.inventory,
    onStep: run.onStep,
    onMessage: run.report,
  });
  return made.ok ? run.step(RECORD, () => record(at, addition)) : made;
}

/** Storage, document and baseline: one moment. */
async function record({ host, state, proposal, added }: Underway, { text, requester, made }: Addition): Done {
  const paths = renderStorage(added).map(({ path }) => path);
  const digests = await digestFiles(host, paths);
  if (!digests.ok) return digests;
  const atMs = host.clock.nowMs();
  return recordTogether(state, () => {
    const baseline = state.baseline.get();
    if (baseline === undefined) throw new Error("there is no baseline to replace");
    for (const each of made) state.owned.put(each);
    const hash = inputHash({
      ...baseline,
      document: proposal,
      secrets: baseline.secretFingerprints,
      fingerprintKey: nodeFingerprintKey(state.meta, host.random),
      isHandedOver: state.handover.done() !== undefined,
    });
    const document = state.documents.add({ text, atMs, requester, origin: "apply" });
    const rendered = { ...baseline.rendered, ...digests.value };
    state.baseline.set({ ...baseline, document, inputHash: hash, rendered, atMs });
  });
}

const conclude = (at: Underway, addition: Addition, made: Awaited<Done>): Promise<void> =>
  made.ok ? succeed(at, addition) : giveUp(at, formatError(made.error));

async function succeed(at: Underway, { text, runningText }: Addition): Promise<void> {
  const { state, run, added } = at;
  const source = await replaceSource(at, { sourceSha256: sha256Of(runningText) }, text);
  const message = `${entriesOf(added).join(", ")} added to the node`;
  state.transaction(() => {
    state.meta.remove("disk-add");
    if (source.ok) return run.succeed({ kind: "disk-added", severity: "info", message });
    const but = `${message}, but its file still holds the old document: ${source.error.message}`;
    run.succeed({ kind: "disk-added", severity: "warning", message: but });
  });
}

async function giveUp(at: Underway, failure: string): Promise<void> {
  const { host, state, run, added } = at;
  const addition = remembered(at);
  if (addition !== undefined) remember(at, { ...addition, failure });
  const context = { host, secrets: new Map(), report: run.report };
  const undone = await run.step(TAKE_BACK, () => takeBack(added, addition?.made ?? [], context));
  const left = undone.ok
    ? "the node runs the document that it ran; what was overwritten on the new disks stays so"
    : `it could not be taken out again (${undone.error.message}): give \`cctl disk add\` the same document again`;
  const event = { kind: "disk-add-failed", severity: "error", message: `${failure.split("\n")[0]}; ${left}` } as const;
  state.transaction(() => {
    state.meta.remove("disk-add");
    // What is on the disks is judged anew by the next plan, and overwritten only with consent.
    forgetIntents(at);
    run.end({ phase: undone.ok ? "rolled-back" : "failed", failureReason: `${failure}\n${left}` }, event);
  });
}
