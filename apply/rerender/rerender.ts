/**
 * The first boot of a release that renders otherwise than the one before: what k0s reads, and the arguments that it is
 * started with, are written anew, once, before it starts. What takes more is left, and stays pending. An undo record makes
 * it all or nothing over a power cut.
 */
import type { Document } from "../../config/document.ts";
import { ANY_TIME } from "../../config/load.ts";
import { inlineSecrets } from "../../config/secrets.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import { validateConfig } from "../../k0s/run-steps.ts";
import { unitOf } from "../../k0s/argv.ts";
import type { UnitCommand } from "../../k0s/model.ts";
import { K0S_CONFIG, unitFile } from "../../k0s/paths.ts";
import { isUp, readVersion, service } from "../../k0s/service/control.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Baseline, NewEvent } from "../../state/model.ts";
import { beginRun, type Run } from "../../state/runner.ts";
import { findHandEdits, keepHandEdits } from "../keep-hand-edits.ts";
import { withStoredSecrets } from "../apply-document.ts";
import { expectedNode } from "../expected.ts";
import { nodeFingerprintKey } from "../fingerprint-key.ts";
import { inputHash } from "../input-hash.ts";
import type { FileChange } from "../plan.ts";
import { RENDER_VERSION } from "../render-version.ts";
import type { ApplyDependencies } from "../service/model.ts";
import { recordTogether } from "../transaction.ts";
import { closeRecord, missingMount, readRecords, restoreFiles, takeSnapshot } from "../undo/undo.ts";
import type { UndoRecord } from "../undo/model.ts";
import {
  parseRenderRecord,
  planRerender,
  planUnit,
  RENDER_STEPS,
  renderMark,
  type RenderRecord,
  type RerenderPlan,
  type UnitChange,
  wasAppliedByAnother,
} from "./model.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { NoticeContext, Reason } from "../../lib/core/notice.ts";
import { changeParts, fillFiles } from "../../provision/parts/change.ts";
import { secretFieldOf } from "../../lib/core/rendered.ts";
import { withStoredPasswords } from "../passwords.ts";

export interface RerenderDependencies extends ApplyDependencies {
  /** The render version of this release; another one for tests. */
  readonly renderVersion?: number;
}

/** Data disks that k0s waits for are there in a moment, or k0s does not start either. */
const MOUNT_WAIT_MS = 30_000;
const LOOK_MS = 1_000;

/** Undefined: there was nothing to do. Never on a node whose k0s runs already: that is the next boot's. */
export async function rerender(dependencies: RerenderDependencies): Promise<"succeeded" | "failed" | undefined> {
  const { host, state, version } = dependencies;
  const renderVersion = dependencies.renderVersion ?? RENDER_VERSION;
  const baseline = state.baseline.get();
  if (baseline === undefined || renderVersion < baseline.renderVersion) return undefined;
  const isDone =
    renderVersion === baseline.renderVersion ||
    parseRenderRecord(state.meta.get("rendered"))?.renderVersion === renderVersion;
  if (isDone && !wasAppliedByAnother(state.operations.list(), version)) return undefined;
  const { document } = dependencies.parse(baseline.document.text, ANY_TIME);
  if (document === undefined) return undefined;
  const k0s = await host.systemd.status(service(unitOf(document)));
  if (!k0s.ok || isUp(k0s.value)) return undefined;
  // An apply that could not be taken back yet: its undo would put older files over these.
  const records = await readRecords(host, dependencies.paths.stateDir);
  if (records.ok && records.value.some((record) => record.state === "open")) return undefined;
  if (isDone) {
    const planned = await prepare({ dependencies, baseline, document });
    if (!planned.ok || planned.value.write.length === 0) return undefined;
  }
  const begun = beginRun(dependencies, "render", { kind: "document" }, RENDER_STEPS);
  if (!begun.ok) return undefined;
  const run = begun.value;
  const done = await carryOut({ dependencies, run, baseline, document, renderVersion, isDone });
  if (done.ok) {
    run.succeed(renderedEvent(done.value));
    return "succeeded";
  }
  const message = `this release renders otherwise, and that could not be made true: ${done.error.message}`;
  run.fail(formatError(done.error), { kind: "render-failed", severity: "error", message });
  return "failed";
}

/**
 * The same within the trial of a release, whatever its renderer: the k0s that it brings has to take k0s.yaml, and is recorded.
 * An error fails the trial.
 */
export async function renderOnTrial(
  dependencies: RerenderDependencies,
  run: Run,
  { baseline, document }: Pick<Rerendering, "baseline" | "document">,
): Promise<Result<void, AppError>> {
  const { host, state } = dependencies;
  const renderVersion = dependencies.renderVersion ?? RENDER_VERSION;
  const done = await carryOut({ dependencies, run, baseline, document, renderVersion, isDone: false });
  if (!done.ok) return done;
  if (renderVersion !== baseline.renderVersion)
    state.events.add({ atMs: host.clock.nowMs(), ...renderedEvent(done.value) });
  if (document.role === "worker") return ok(undefined);
  const config = await host.files.readText(K0S_CONFIG);
  if (!config.ok) return config;
  const secrets = await withStoredSecrets(host, inlineSecrets(document));
  return secrets.ok ? validateConfig(host, config.value, secrets.value) : secrets;
}

function renderedEvent(left: readonly string[]): NewEvent {
  const later = left.length === 0 ? "" : `; left for a later change: ${left.join(", ")}`;
  return {
    kind: "rendered",
    severity: "info",
    message: `the configuration was rendered anew for this release${later}`,
  };
}

interface Rerendering {
  readonly dependencies: RerenderDependencies;
  readonly run: Run;
  readonly baseline: Baseline;
  readonly document: Document;
  readonly renderVersion: number;
  /** This release has rendered it before, and another one has applied since. */
  readonly isDone: boolean;
}

/** What is left. An error: everything is as before, or the next start of the program puts it back. */
async function carryOut(rerendering: Rerendering): Promise<Result<readonly string[], AppError>> {
  const { dependencies, run, baseline } = rerendering;
  const { host, paths } = dependencies;
  const planned = await run.step(RENDER_STEPS[0], () => prepare(rerendering));
  if (!planned.ok) return planned;
  const { left } = planned.value;
  // No apply changes the unit of k0s: what is other in it by then is somebody's own.
  const unit = rerendering.isDone ? undefined : planned.value.unit;
  const write = [...planned.value.write, ...(unit === undefined ? [] : [unit.file])];
  const written = await run.step(RENDER_STEPS[1], async () => {
    const digests = { ...baseline.rendered, ...(unit === undefined ? {} : { [unit.file.path]: unit.recorded }) };
    const replaced = write.map(({ path, content }) => ({ path, recorded: digests[path], content }));
    const kept = await keepHandEdits(host, paths.stateDir, await findHandEdits(host, paths.stateDir, replaced));
    if (!kept.ok) return kept;
    const record = await takeSnapshot(host, {
      stateDir: paths.stateDir,
      operation: run.id,
      plan: {
        files: write.map((file): FileChange => ({ action: "write", path: file.path, file, diff: "" })),
      },
      restarts: [],
      documentSha256: renderMark(run.id),
    });
    if (!record.ok) return record;
    const all = await changeParts(contextOf(rerendering, "re-render"), write);
    return all.ok ? record : takeBack(rerendering, record.value, all.error);
  });
  if (!written.ok) return written;
  const recorded = await run.step(RENDER_STEPS[2], async () => {
    // The files are rendered for the k0s that this release brings; one that can't be asked is the one that was there.
    const version = await readVersion(host);
    const done = record(rerendering, planned.value, version.ok ? version.value : baseline.k0sVersion);
    return done.ok
      ? closeRecord(host, paths.stateDir, written.value, "applied")
      : takeBack(rerendering, written.value, done.error);
  });
  return recorded.ok ? ok(left) : recorded;
}

/** Files that are nothing but a secret are of the first boot: neither read nor written. */
async function prepare({
  dependencies,
  baseline,
  document,
}: Pick<Rerendering, "dependencies" | "baseline" | "document">): Promise<Result<RerenderPlan, AppError>> {
  const { host, state } = dependencies;
  const secrets = await withStoredSecrets(host, inlineSecrets(document));
  if (!secrets.ok) return secrets;
  const handedOver = state.handover.done()?.stack;
  const expected = expectedNode({ document, node: baseline, owned: state.owned.list(), handedOver });
  const files = [...expected.files.values()];
  const keyFiles = files.filter((file) => secretFieldOf(file) !== undefined);
  const untouched = new Set(keyFiles.map(({ path }) => path));
  const others = files.filter(({ path }) => !untouched.has(path));
  const filled = fillFiles(others, await withStoredPasswords(host, document, secrets.value));
  if (!filled.ok) return filled;
  const known = Object.entries(baseline.rendered).filter(([path]) => !untouched.has(path));
  const plan = planRerender(filled.value, Object.fromEntries(known), sha256Of);
  const config = plan.write.find(({ path }) => path === K0S_CONFIG);
  const valid = config === undefined ? ok(undefined) : await validateConfig(host, config.content, secrets.value);
  if (!valid.ok) return valid;
  const unit = await changedUnit(host, unitFile(unitOf(document)), expected.k0s);
  if (!unit.ok) return unit;
  return afterMounts(dependencies, document, { ...plan, ...(unit.value === undefined ? {} : { unit: unit.value }) });
}

async function changedUnit(
  host: Host,
  path: string,
  wanted: UnitCommand | undefined,
): Promise<Result<UnitChange | undefined, AppError>> {
  const found = wanted === undefined ? undefined : await host.files.readText(path);
  if (found === undefined || wanted === undefined) return ok(undefined);
  // One that is gone is nothing to change: k0s does not start, and the status says why.
  if (!found.ok) return found.error.code === "ENOENT" ? ok(undefined) : found;
  return ok(planUnit({ path, content: found.value }, wanted, sha256Of));
}

/** Written beneath a mount that is not there yet, it would be covered by it. */
async function afterMounts(
  { host }: Pick<RerenderDependencies, "host">,
  document: Document,
  plan: RerenderPlan,
): Promise<Result<RerenderPlan, AppError>> {
  const until = host.clock.monotonicMs() + MOUNT_WAIT_MS;
  for (;;) {
    const paths = plan.write.map(({ path }) => path);
    const missing = await missingMount(host, paths, mountPointsOf(document));
    if (!missing.ok) return missing;
    if (missing.value === undefined) return ok(plan);
    if (host.clock.monotonicMs() >= until) {
      const isBelow = (path: string): boolean => path.startsWith(`${missing.value}/`);
      const rest = {
        ...plan,
        write: plan.write.filter(({ path }) => !isBelow(path)),
        left: [...plan.left, ...paths.filter(isBelow)],
      };
      return afterMounts({ host }, document, rest);
    }
    await host.clock.sleep(LOOK_MS);
  }
}

const contextOf = ({ dependencies: { host, state } }: Rerendering, reason: Reason): NoticeContext => ({
  host,
  reason,
  warn: (message) => state.events.add({ atMs: host.clock.nowMs(), kind: "rendered", severity: "warning", message }),
});

async function takeBack(
  rerendering: Rerendering,
  record: UndoRecord,
  error: AppError,
): Promise<Result<never, AppError>> {
  const { host, paths } = rerendering.dependencies;
  const restored = await restoreFiles(contextOf(rerendering, "recovery"), paths.stateDir, record);
  if (restored.ok) await closeRecord(host, paths.stateDir, record, "undone");
  return { ok: false, error };
}

/** The renderer's version is the baseline's only when nothing is left: until then that is pending. */
function record(
  { dependencies, run, baseline, document, renderVersion }: Rerendering,
  { write, left }: RerenderPlan,
  k0sVersion: string,
): Result<void, AppError> {
  const { host, state } = dependencies;
  const recorded = left.length === 0 ? renderVersion : baseline.renderVersion;
  const digests = new Map(Object.entries(baseline.rendered));
  for (const { path, content } of write) digests.set(path, sha256Of(content));
  const hash = inputHash({
    ...baseline,
    document,
    secrets: baseline.secretFingerprints,
    k0sVersion,
    fingerprintKey: nodeFingerprintKey(state.meta, host.random),
    isHandedOver: state.handover.done() !== undefined,
    renderVersion: recorded,
  });
  const next: Baseline = {
    ...baseline,
    k0sVersion,
    rendered: Object.fromEntries([...digests].toSorted(([a], [b]) => (a < b ? -1 : 1))),
    renderVersion: recorded,
    inputHash: hash,
    atMs: host.clock.nowMs(),
  };
  return recordTogether(state, () => {
    state.baseline.set(next);
    state.meta.set("rendered", JSON.stringify({ operation: run.id, renderVersion } satisfies RenderRecord));
  });
}
