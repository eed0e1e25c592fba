/**
 * The apply: all of a document's safe difference becomes true now, or nothing of it.
 *
 * check → snapshot → write → restart → wait until k0s answers → confirm → record. Until it is recorded every failure puts
 * the files back; `recoverApply` does the same for a process or a machine that died in between.
 */
import { type AppError, appError, fail } from "../lib/core/app-error.ts";
import type { Paths } from "../lib/core/paths.ts";
import type { Host } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { parse } from "yaml";
import { valueAt } from "../k0s/merge.ts";
import { waitForStacks } from "../k0s/manifests/ask.ts";
import { K0S_CONFIG, type K0sUnit } from "../k0s/paths.ts";
import { readAsked, readCharts, waitForCharts, waitForHelm } from "../k0s/charts/ask.ts";
import type { ChartState } from "../k0s/charts/parse.ts";
import { statesBeforeChange } from "../k0s/charts/progress.ts";
import { restartAndWait, service } from "../k0s/service/control.ts";
import type { OperationStep, RenderedDigests } from "../state/model.ts";
import type { PlannedApply } from "./service/model.ts";
import { findHandEdits, keepHandEdits } from "./keep-hand-edits.ts";
import type { ApplyPlan, FileChange } from "./plan.ts";
import { closeRecord, holdAgain, markAwaited, restoreInTime, takeSnapshot } from "./undo/undo.ts";
import type { Made, UndoRecord } from "./undo/model.ts";
import { sha256Of } from "../lib/core/sha256.ts";
import { stacksOf, STEPS } from "./steps.ts";
import { changeParts, prepareFiles } from "../provision/parts/change.ts";
import { withOverlayKeys } from "./overlay.ts";
import { withPasswords } from "./passwords.ts";

export interface ApplyInput extends Pick<PlannedApply, "plan" | "proposal" | "text"> {
  readonly operation: string;
  /** Resolved, by field path. A secret that only its source knew is taken from the file that is in place. */
  readonly secrets: ReadonlyMap<string, Secret>;
  /** The file digests of the baseline. */
  readonly rendered: RenderedDigests;
  /** The hash of the baseline's document, which source 1 holds. */
  readonly sourceSha256: string;
  /** The number of the baseline's document. */
  readonly baselineId?: number;
  /** What is recorded of all that was rendered with. */
  readonly inputsWith: (
    secrets: ReadonlyMap<string, Secret>,
  ) => Pick<Made, "inputHash" | "secretFingerprints" | "moved">;
  /** How long k0s may take to answer before the files are put back. */
  readonly timeoutMs?: number;
}

export interface ApplyPorts {
  readonly host: Host;
  readonly paths: Pick<Paths, "stateDir" | "config">;
  readonly report: (message: string) => void;
  readonly onStep: (step: Pick<OperationStep, "id" | "title">, state: OperationStep["state"]) => void;
  /** Document and baseline; durable when it returns. */
  readonly record: (made: Made) => Result<void, AppError>;
  /** Between writing and restarting, where other controllers must have their files first; an error takes it back. */
  readonly hold?: () => Promise<Result<void, AppError>>;
  /** After `hold`: whether no other controller restarts after this one. Before that the leader may still run the old add-ons. */
  readonly isLast?: () => boolean;
  /** After the restart: until the cluster has this controller again. */
  readonly settle?: () => Promise<Result<void, AppError>>;
  /** After the record of a controller's move. */
  readonly tellEtcd?: () => Promise<Result<void, AppError>>;
  /** Another controller leads: that one applies manifests, and alone knows what is refused of them. */
  readonly isFollower?: true;
  /** Between the change and its record: until somebody says that it may stay; an error takes it back. */
  readonly confirm?: (made: Made, record: UndoRecord) => Promise<Result<void, AppError>>;
}

/** What became of the machine. */
export type ApplyEnd =
  | { readonly status: "unchanged" }
  | { readonly status: "reconciled"; readonly restarted: readonly string[]; readonly written: readonly string[] }
  /** The document is what the node runs, but helm could not make a release of it; nothing is undone. */
  | { readonly status: "chart-failed"; readonly error: AppError }
  /** The document is what the node runs, but the cluster refuses objects of its manifests; nothing is undone. */
  | { readonly status: "manifests-refused"; readonly error: AppError }
  /** The node has moved, but etcd has its old address still; nothing is undone. */
  | { readonly status: "etcd-untold"; readonly error: AppError }
  /** Nothing was changed. */
  | { readonly status: "failed"; readonly error: AppError }
  /** The node was changed and is as before again. */
  | { readonly status: "rolled-back"; readonly error: AppError }
  /** The change could not be put back: `recoverApply` will try again, and nothing else is applied before. */
  | { readonly status: "stuck"; readonly error: AppError };

/** `plan` must be of this baseline and not refused; callers run `recoverApply` first and one apply at a time. */
export async function applyDocument(input: ApplyInput, ports: ApplyPorts): Promise<ApplyEnd> {
  const { plan } = input;
  const { host, paths } = ports;
  if (plan.diff.result === "unchanged") return { status: "unchanged" };
  if (plan.diff.result === "refused") {
    return { status: "failed", error: appError("not-applicable", "this change is refused") };
  }
  const fresh = (plan.newSecrets ?? []).flatMap(({ field, secret }) => (secret ? [[field, secret] as const] : []));
  const stored = await withStoredSecrets(host, new Map([...input.secrets, ...fresh]));
  const keys = stored.ok ? await withOverlayKeys(ports, input.proposal, plan.files, stored.value) : stored;
  const secrets = keys.ok ? await withPasswords(ports, input.proposal, plan.diff.fields, keys.value) : keys;
  if (!secrets.ok) return { status: "failed", error: secrets.error };
  const changes = await step(ports, STEPS.check, () => prepare(plan, secrets.value, host));
  if (!changes.ok) return { status: "failed", error: changes.error };
  const snapshot = await step(ports, STEPS.snapshot, async () => {
    const place = await checkSource(host, paths.config);
    if (!place.ok) return place;
    const kept = await keepHandEdits(host, paths.stateDir, plan.handEdits ?? []);
    if (!kept.ok) return kept;
    return takeSnapshot(host, {
      stateDir: paths.stateDir,
      operation: input.operation,
      plan: { ...plan, files: changes.value },
      restarts: plan.restarts,
      documentSha256: sha256Of(input.text),
      sourceSha256: input.sourceSha256,
      ...(input.baselineId === undefined ? {} : { baselineId: input.baselineId }),
    });
  });
  if (!snapshot.ok) return { status: "failed", error: snapshot.error };
  const chartsBefore = plan.charts.length === 0 ? undefined : await readCharts(host);
  const runs = ports.hold === undefined ? new Map<K0sUnit, number>() : await readRuns(host, snapshot.value.restarts);
  const before = { record: snapshot.value, runs };
  const written = await write(ports, changes.value);
  if (!written.ok) return rollBack(ports, input, before, written.error);
  const charts = await chartsToAwait(ports, plan.charts, chartsBefore?.ok === true ? chartsBefore.value : new Map());
  const done = await restart(input, ports, snapshot.value);
  if (!done.ok) return rollBack(ports, input, before, done.error);
  const made: Made = {
    text: input.text,
    rendered: digestsAfter(input.rendered, changes.value),
    ...input.inputsWith(secrets.value),
    charts,
  };
  return concludeApply(input, ports, before, made);
}

/** A chart whose earlier state is unknown counts as absent: a release that is there is then taken for the new one. */
async function chartsToAwait(
  { host, isLast }: ApplyPorts,
  names: readonly string[],
  beforeWrite: ReadonlyMap<string, ChartState>,
): Promise<Made["charts"]> {
  if (names.length === 0 || isLast?.() === false) return { names: [], before: [] };
  if (isLast === undefined) return { names, before: [...beforeWrite] };
  // The other controllers have restarted meanwhile, and one of them may lead with the new add-ons already.
  const now = await readCharts(host);
  const looks = now.ok ? [beforeWrite, now.value] : [beforeWrite];
  return { names, before: [...statesBeforeChange(looks, await readAsked(host))] };
}

/** From the change that is made to the record of it; also of one that an earlier process has made. */
export async function concludeApply(
  input: Pick<ApplyInput, "timeoutMs">,
  ports: ApplyPorts,
  before: Before,
  made: Made,
): Promise<ApplyEnd> {
  const { record } = before;
  const { confirm } = ports;
  const confirmed =
    confirm === undefined ? ok(undefined) : await step(ports, STEPS.confirm, () => confirm(made, record));
  const recorded = confirmed.ok ? await step(ports, STEPS.record, async () => ports.record(made)) : confirmed;
  if (!recorded.ok) return rollBack(ports, input, before, recorded.error);
  const finished = await finish(made.text, ports, record);
  // Recorded: from here on it is what the node runs, and the next start finishes what is left.
  if (!finished.ok) ports.report(`recorded, but not yet tidied up: ${finished.error.message}`);
  if (made.moved?.hasPeerAddress === true && ports.tellEtcd !== undefined) {
    const told = await step(ports, STEPS.etcd, ports.tellEtcd);
    const hint = "the node tries again by itself, and says so in an event; let no controller join before";
    if (!told.ok) return { status: "etcd-untold", error: { ...told.error, hint } };
  }
  const { names } = made.charts;
  if (names.length > 0) {
    const wanted = { names, before: new Map(made.charts.before) };
    const released = await step(ports, STEPS.charts, () => waitForCharts(ports, wanted));
    if (!released.ok) return { status: "chart-failed", error: released.error };
  }
  const stacks = stacksOf(record.files.filter(({ after }) => after !== undefined));
  if (stacks.length > 0 && ports.isFollower !== true) {
    const applied = await step(ports, STEPS.manifests, () => waitForStacks(ports, { stacks, sinceMs: record.atMs }));
    if (!applied.ok) return { status: "manifests-refused", error: applied.error };
  }
  return { status: "reconciled", restarted: record.restarts, written: record.files.map(({ path }) => path) };
}

async function step<T>(
  ports: ApplyPorts,
  shown: Pick<OperationStep, "id" | "title">,
  work: () => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  ports.onStep(shown, "running");
  const result = await work();
  ports.onStep(shown, result.ok ? "done" : "failed");
  return result;
}

/** Files with their secrets, checked by k0s itself. One that somebody has put in place already still needs its notice. */
async function prepare(
  plan: ApplyPlan,
  secrets: ReadonlyMap<string, Secret>,
  host: Host,
): Promise<Result<readonly FileChange[], AppError>> {
  const written = plan.files.flatMap(({ action, file }) => (action === "write" ? [file] : []));
  const prepared = await prepareFiles({ host, secrets }, written);
  if (!prepared.ok) return prepared;
  const byPath = new Map(prepared.value.map((file) => [file.path, file]));
  return ok(plan.files.map((change) => ({ ...change, file: byPath.get(change.path) ?? change.file })));
}

/** The source of a VRRP password that stays may be gone: the file in place has it. */
export async function withStoredSecrets(
  host: Host,
  secrets: ReadonlyMap<string, Secret>,
): Promise<Result<ReadonlyMap<string, Secret>, AppError>> {
  if (secrets.has("ha.authPass") || secrets.has("ha.authPassFrom")) return ok(secrets);
  const text = await host.files.readText(K0S_CONFIG);
  if (!text.ok) return text.error.code === "ENOENT" ? ok(secrets) : text;
  let config: unknown;
  try {
    config = parse(text.value, { uniqueKeys: false });
  } catch {
    return fail("k0s-config", `${K0S_CONFIG} on this node is no YAML`, { hint: "it was changed by hand: put it back" });
  }
  const instances = valueAt(config, ["spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances"]);
  const pass = Array.isArray(instances) ? valueAt(instances[0], ["authPass"]) : undefined;
  if (typeof pass !== "string") return ok(secrets);
  const field = "ha.authPassFrom";
  return ok(new Map([...secrets, [field, new Secret(field, pass)]]));
}

/** A failure anywhere is undone by the caller. */
async function write(ports: ApplyPorts, changes: readonly FileChange[]): Promise<Result<void, AppError>> {
  const { host, report: warn } = ports;
  const files = changes.map(({ action, path, file }) => (action === "remove" ? { path } : file));
  const written = await step(ports, STEPS.write, () => changeParts({ host, reason: "apply", warn }, files));
  if (!written.ok) return written;
  const { hold } = ports;
  return hold === undefined ? ok(undefined) : step(ports, STEPS.hold, hold);
}

function digestsAfter(before: RenderedDigests, changes: readonly FileChange[]): RenderedDigests {
  const digests = new Map(Object.entries(before));
  for (const one of changes) {
    if (one.action === "remove") digests.delete(one.path);
    else if (one.isUnrecorded !== true) digests.set(one.path, sha256Of(one.file.content));
  }
  return Object.fromEntries([...digests].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

async function restart(input: ApplyInput, ports: ApplyPorts, record: UndoRecord): Promise<Result<void, AppError>> {
  for (const unit of record.restarts) {
    const shown = { id: `apply:restart:${unit}`, title: `restart ${unit}` };
    const done = await step(ports, shown, async () => {
      const wait = { unit, ...(input.timeoutMs === undefined ? {} : { timeoutMs: input.timeoutMs }) };
      if (input.plan.diff.charts.length > 0) await waitForHelm(ports);
      const restarted = await restartAndWait(ports, wait);
      return restarted.ok && ports.settle !== undefined ? ports.settle() : restarted;
    });
    if (!done.ok) return done;
  }
  return ok(undefined);
}

async function finish(text: string, { host, paths }: ApplyPorts, record: UndoRecord): Promise<Result<void, AppError>> {
  const source = await replaceSource({ host, paths }, record, text);
  return source.ok ? closeRecord(host, paths.stateDir, record, "applied") : source;
}

/** What somebody has written there since the apply began is kept. */
export async function replaceSource(
  { host, paths }: Pick<ApplyPorts, "host" | "paths">,
  { sourceSha256 }: Pick<UndoRecord, "sourceSha256">,
  text: string,
): Promise<Result<void, AppError>> {
  if (sourceSha256 !== undefined) {
    const replaced = [{ path: paths.config, recorded: sourceSha256, content: text }];
    const kept = await keepHandEdits(host, paths.stateDir, await findHandEdits(host, paths.stateDir, replaced));
    if (!kept.ok) return kept;
  }
  return writeSource(host, paths.config, text);
}

/** Source 1: the document as it was given, comments and all; it may hold secrets. */
export const writeSource = (host: Host, path: string, text: string): Promise<Result<void, AppError>> =>
  host.files.write(path, text, { mode: 0o600 });

/** Before anything is changed: the document is written last, when nothing can be refused any more. */
async function checkSource(host: Host, path: string): Promise<Result<void, AppError>> {
  const found = await host.files.stat(path, { noFollow: true });
  if (!found.ok) return found;
  if (found.value?.kind !== "directory") return ok(undefined);
  return fail("source", `${path} is a folder, and the document is written there`, { hint: "move it away" });
}

export interface Before {
  readonly record: UndoRecord;
  /** Process by unit, as it was before anything was written. */
  readonly runs: ReadonlyMap<K0sUnit, number>;
}

/** The process ids of units that run: one that does not has read nothing, but may be between two tries. */
async function readRuns(host: Host, units: readonly K0sUnit[]): Promise<ReadonlyMap<K0sUnit, number>> {
  const runs = new Map<K0sUnit, number>();
  for (const unit of units) {
    const status = await host.systemd.status(service(unit));
    if (status.ok && status.value.mainPid !== 0) runs.set(unit, status.value.mainPid);
  }
  return runs;
}

const TRIED_AGAIN = "the next apply, or the next start of the node, tries again first; until then nothing is applied";

async function rollBack(
  ports: ApplyPorts,
  input: Pick<ApplyInput, "timeoutMs">,
  before: Before,
  cause: AppError,
): Promise<ApplyEnd> {
  const { host, paths } = ports;
  const { record } = before;
  ports.report("putting the files back");
  // A start in the middle of it must not wait for a confirmation of what is half put back. Where no room is left for that
  // mark, what is put back is worth more.
  if (ports.confirm !== undefined) await markAwaited(host, paths.stateDir, record);
  const undone = await putBack(ports, input, before);
  if (undone.ok) {
    const closed = await closeRecord(host, paths.stateDir, record, "undone");
    if (closed.ok) return { status: "rolled-back", error: cause };
    const message = `the change failed (${cause.message}) and was taken back, which could not be recorded`;
    return { status: "stuck", error: appError("undo", message, { cause: closed.error, hint: TRIED_AGAIN }) };
  }
  return {
    status: "stuck",
    error: appError("undo", `the change failed (${cause.message}) and could not be taken back`, {
      cause: undone.error,
      hint: TRIED_AGAIN,
    }),
  };
}

async function putBack(
  ports: ApplyPorts,
  input: Pick<ApplyInput, "timeoutMs">,
  { record, runs }: Before,
): Promise<Result<void, AppError>> {
  const restored = await restoreInTime(ports, ports.paths.stateDir, record);
  if (!restored.ok) return restored;
  const running = runs.size === 0 ? runs : await readRuns(ports.host, record.restarts);
  for (const unit of record.restarts) {
    // The very process from before has never read what was taken back.
    if (runs.has(unit) && runs.get(unit) === running.get(unit)) continue;
    const wait = { unit, ...(input.timeoutMs === undefined ? {} : { timeoutMs: input.timeoutMs }) };
    const back = await (record.wasHeld ? holdAgain(ports.host, unit) : restartAndWait(ports, wait));
    // The files are as before, and that is what can be done: k0s goes on trying by itself.
    if (!back.ok) ports.report(`${unit} does not answer with the old files either: ${back.error.message}`);
  }
  return ok(undefined);
}

/** For `recoverApply`: writes source 1 of a document that is already the baseline. */
export async function finishRecorded(
  { host, paths }: Pick<ApplyPorts, "host" | "paths">,
  document: { readonly text: string; readonly sha256: string },
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  if (document.sha256 !== record.documentSha256) return err(appError("undo", "the recorded document is another one"));
  return replaceSource({ host, paths }, record, document.text);
}
