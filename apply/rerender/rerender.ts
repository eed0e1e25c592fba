/**
 * Re-renders the node on the first boot of a release with a new render version. The files that k0s reads and its
 * arguments are rewritten once, before k0s starts. Changes that need more than that stay pending. An undo record keeps
 * the rewrite atomic across a power loss.
 */
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { collectInlineSecrets } from "../../config/secrets/secrets.ts";
import { listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import { runK0sConfigValidate } from "../../k0s/run-steps.ts";
import { k0sUnitNameOf, shouldDisableAutopilot } from "../../k0s/argv.ts";
import type { K0sUnitCommand } from "../../k0s/model.ts";
import { K0S_CONFIG_PATH, k0sUnitFilePath } from "../../k0s/paths.ts";
import { isUnitActiveOrStarting, readK0sVersion, k0sServiceName } from "../../k0s/service/control.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { AppliedConfigBaseline, NewEvent } from "../../state/model.ts";
import { beginOperation, type OperationHandle } from "../../state/runner.ts";
import { findHandEdits, backUpHandEditedFiles } from "../keep-hand-edits.ts";
import { withStoredVrrpPassword } from "../vrrp-password.ts";
import { renderExpectedFilesAndUnits } from "../expected.ts";
import { withStoredSecretContent } from "../secret-content.ts";
import { ensureFingerprintKey } from "../fingerprint-key.ts";
import { hashRenderInputs } from "../input-hash.ts";
import type { PlannedFileChange } from "../plan.ts";
import { RENDER_VERSION } from "../render-version.ts";
import type { ApplyDependencies } from "../service/model.ts";
import { runStateTransaction } from "../transaction.ts";
import {
  closeUndoRecord,
  findMissingMount,
  readUndoRecords,
  restoreUndoSnapshot,
  takeUndoSnapshot,
} from "../undo/undo.ts";
import type { UndoRecord } from "../undo/model.ts";
import {
  parseRerenderRecord,
  planRerender,
  planK0sUnitChange,
  RERENDER_STEPS,
  rerenderUndoRecordHash,
  type LastConfigRerender,
  type RerenderPlan,
  type K0sUnitChange,
  wasLastAppliedByOtherRelease,
} from "./model.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { FileChangeContext, FileChangeReason } from "../../lib/core/change-hooks.ts";
import { applyConfigPartFiles, fillSecretPlaceholders } from "../../provision/parts/change.ts";
import { findSecretPlaceholderField } from "../../lib/core/rendered.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { loadStoredOutboundPasswords } from "../passwords.ts";

export interface RerenderDependencies extends ApplyDependencies {
  /** The render version of this release. Tests override it. */
  readonly renderVersion?: number;
}

/** How long to wait for data disks. Those that k0s needs mount quickly, or k0s does not start either. */
const MOUNT_WAIT = { timeoutMs: 30_000, intervalMs: 1_000 };

/**
 * Re-renders the node's files if this release renders them differently. Returns undefined if there is nothing to do. If
 * k0s is already running, the work is left for the next boot.
 */
export async function rerenderIfNeeded(
  dependencies: RerenderDependencies,
): Promise<"succeeded" | "failed" | undefined> {
  const { host, state, version } = dependencies;
  const renderVersion = dependencies.renderVersion ?? RENDER_VERSION;
  const baseline = state.baseline.get();
  if (baseline === undefined || renderVersion < baseline.renderVersion) return undefined;
  const isDone =
    renderVersion === baseline.renderVersion ||
    parseRerenderRecord(state.meta.get("rendered"))?.renderVersion === renderVersion;
  if (isDone && !wasLastAppliedByOtherRelease(state.operations.list(), version)) return undefined;
  const { document } = dependencies.parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (document === undefined) return undefined;
  const k0s = await host.systemd.status(k0sServiceName(k0sUnitNameOf(document)));
  if (!k0s.ok || isUnitActiveOrStarting(k0s.value)) return undefined;
  // Wait for any unfinished rollback, which would otherwise overwrite the new files with older ones.
  const records = await readUndoRecords(host, dependencies.paths.stateDir);
  if (!records.ok || records.value.some((record) => record.state === "open")) return undefined;
  if (isDone) {
    const planned = await prepareRerender({ dependencies, baseline, document });
    if (!planned.ok || planned.value.write.length === 0) return undefined;
  }
  const started = beginOperation(dependencies, "render", { kind: "document" }, RERENDER_STEPS);
  if (!started.ok) return undefined;
  const run = started.value;
  const done = await executeRerender({ dependencies, run, baseline, document, renderVersion, isDone });
  if (done.ok) {
    run.succeed(renderedEvent(done.value));
    return "succeeded";
  }
  const message = `failed to re-render the configuration for this release: ${done.error.message}`;
  run.fail(formatError(done.error), { kind: "render-failed", severity: "error", message });
  return "failed";
}

/**
 * Re-renders during a release's trial boot, whatever its render version. The release's k0s must accept k0s.yaml, and
 * its version is recorded. An error fails the trial boot.
 */
export async function rerenderOnTrialBoot(
  dependencies: RerenderDependencies,
  run: OperationHandle,
  { baseline, document }: Pick<RerenderContext, "baseline" | "document">,
): Promise<Result<void, AppError>> {
  const { host, state } = dependencies;
  const renderVersion = dependencies.renderVersion ?? RENDER_VERSION;
  const done = await executeRerender({ dependencies, run, baseline, document, renderVersion, isDone: false });
  if (!done.ok) return done;
  if (renderVersion !== baseline.renderVersion)
    state.events.add({ atMs: host.clock.nowMs(), ...renderedEvent(done.value) });
  if (document.role === "worker") return ok(undefined);
  const config = await host.files.readText(K0S_CONFIG_PATH);
  if (!config.ok) return config;
  const secrets = await withStoredVrrpPassword(host, collectInlineSecrets(document));
  return secrets.ok ? runK0sConfigValidate(host, config.value, secrets.value) : secrets;
}

/** Records another interface for the virtual IP and writes it to k0s.yaml, which k0s reads at its next start. */
export async function rerenderWithVrrpInterface(
  dependencies: RerenderDependencies,
  document: Document,
  vrrpInterface: string,
  event: NewEvent,
): Promise<void> {
  const { state } = dependencies;
  const started = beginOperation(dependencies, "render", { kind: "document" }, RERENDER_STEPS);
  if (!started.ok) return;
  const run = started.value;
  const recorded = state.baseline.get();
  if (recorded === undefined) throw new Error("there is no baseline to change");
  const baseline = { ...recorded, vrrpInterface };
  const renderVersion = dependencies.renderVersion ?? RENDER_VERSION;
  const done = await executeRerender({ dependencies, run, baseline, document, renderVersion, isDone: true });
  if (done.ok) return run.succeed(event);
  const message = `failed to change the interface of the virtual IP: ${done.error.message}`;
  run.fail(formatError(done.error), { kind: "render-failed", severity: "error", message });
}

function renderedEvent(left: readonly string[]): NewEvent {
  const later = left.length === 0 ? "" : `; files left pending: ${left.join(", ")}`;
  return {
    kind: "rendered",
    severity: "info",
    message: `the configuration was re-rendered for this release${later}`,
  };
}

interface RerenderContext {
  readonly dependencies: RerenderDependencies;
  readonly run: OperationHandle;
  readonly baseline: AppliedConfigBaseline;
  readonly document: Document;
  readonly renderVersion: number;
  /** True if this release has already re-rendered the node, and another release has applied a document since. */
  readonly isDone: boolean;
}

/** The baseline records the choice, so that the previous release expects the same k0s command after a rollback. */
const withAutopilotOff = (context: RerenderContext): RerenderContext =>
  context.isDone || !shouldDisableAutopilot(context.document)
    ? context
    : { ...context, baseline: { ...context.baseline, isAutopilotOff: true } };

/**
 * Runs the re-render and returns the paths left pending. On error the files are already restored, or the next daemon
 * start restores them.
 */
async function executeRerender(given: RerenderContext): Promise<Result<readonly string[], AppError>> {
  const context = withAutopilotOff(given);
  const { dependencies, run, baseline } = context;
  const { host, paths } = dependencies;
  const planned = await run.step(RERENDER_STEPS[0], () => prepareRerender(context));
  if (!planned.ok) return planned;
  const { left } = planned.value;
  // An apply never changes the k0s unit, so any difference after the first re-render is a manual edit.
  const unit = context.isDone ? undefined : planned.value.unit;
  const write = [...planned.value.write, ...(unit === undefined ? [] : [unit.file])];
  const written = await run.step(RERENDER_STEPS[1], async () => {
    const digests = { ...baseline.rendered, ...(unit === undefined ? {} : { [unit.file.path]: unit.recorded }) };
    const replaced = write.map(({ path, content }) => ({ path, recorded: digests[path], content }));
    const kept = await backUpHandEditedFiles(host, paths.stateDir, await findHandEdits(host, paths.stateDir, replaced));
    if (!kept.ok) return kept;
    const record = await takeUndoSnapshot(host, {
      stateDir: paths.stateDir,
      operation: run.id,
      plan: {
        files: write.map((file): PlannedFileChange => ({ action: "write", path: file.path, file, diff: "" })),
      },
      restarts: [],
      documentSha256: rerenderUndoRecordHash(run.id),
    });
    if (!record.ok) return record;
    const all = await applyConfigPartFiles(noticeContextOf(context, "re-render"), write);
    return all.ok ? record : rollBackRerender(context, record.value, all.error);
  });
  if (!written.ok) return written;
  const recorded = await run.step(RERENDER_STEPS[2], async () => {
    // The files are rendered for this release's k0s. If its version cannot be read, the recorded version is kept.
    const version = await readK0sVersion(host);
    const done = recordRerender(context, planned.value, version.ok ? version.value : baseline.k0sVersion);
    return done.ok
      ? closeUndoRecord(host, paths.stateDir, written.value, "applied")
      : rollBackRerender(context, written.value, done.error);
  });
  return recorded.ok ? ok(left) : recorded;
}

/**
 * Plans and validates the re-render. Files that hold only a secret belong to the first boot and are neither read nor
 * written.
 */
async function prepareRerender({
  dependencies,
  baseline,
  document,
}: Pick<RerenderContext, "dependencies" | "baseline" | "document">): Promise<Result<RerenderPlan, AppError>> {
  const { host, state } = dependencies;
  const secrets = await withStoredVrrpPassword(host, collectInlineSecrets(document));
  if (!secrets.ok) return secrets;
  const handedOver = state.handover.done()?.stack;
  const expected = renderExpectedFilesAndUnits({ document, node: baseline, owned: state.owned.list(), handedOver });
  const files = [...expected.files.values()];
  const keyFiles = files.filter((file) => findSecretPlaceholderField(file) !== undefined);
  const untouched = new Set(keyFiles.map(({ path }) => path));
  const others = files.filter(({ path }) => !untouched.has(path));
  const passwords = await loadStoredOutboundPasswords(host, document, secrets.value);
  const filled = fillSecretPlaceholders(others, await withStoredSecretContent(host, document, passwords));
  if (!filled.ok) return filled;
  const known = Object.entries(baseline.rendered).filter(([path]) => !untouched.has(path));
  const plan = planRerender(filled.value, Object.fromEntries(known), sha256Of);
  const config = plan.write.find(({ path }) => path === K0S_CONFIG_PATH);
  const valid = config === undefined ? ok(undefined) : await runK0sConfigValidate(host, config.content, secrets.value);
  if (!valid.ok) return valid;
  const unit = await changedUnit(host, k0sUnitFilePath(k0sUnitNameOf(document)), expected.k0s);
  if (!unit.ok) return unit;
  return waitForMounts(dependencies, document, { ...plan, ...(unit.value === undefined ? {} : { unit: unit.value }) });
}

async function changedUnit(
  host: Host,
  path: string,
  wanted: K0sUnitCommand | undefined,
): Promise<Result<K0sUnitChange | undefined, AppError>> {
  const found = wanted === undefined ? undefined : await host.files.readText(path);
  if (found === undefined || wanted === undefined) return ok(undefined);
  // A missing unit is left alone: k0s does not start, and the node's status reports why.
  if (!found.ok) return found.error.code === "ENOENT" ? ok(undefined) : found;
  return ok(planK0sUnitChange({ path, content: found.value }, wanted, sha256Of));
}

/**
 * Waits for the mounts under the planned files, and leaves pending the files whose mount does not appear. A file
 * written too early would be hidden by the mount.
 */
async function waitForMounts(
  { host }: Pick<RerenderDependencies, "host">,
  document: Document,
  plan: RerenderPlan,
): Promise<Result<RerenderPlan, AppError>> {
  const paths = plan.write.map(({ path }) => path);
  const findMissing = () => findMissingMount(host, paths, listDocumentMountPoints(document));
  const missing = await pollUntil(
    host.clock,
    MOUNT_WAIT,
    findMissing,
    (found) => !found.ok || found.value === undefined,
  );
  if (!missing.ok) return missing;
  if (missing.value === undefined) return ok(plan);
  const isBelow = (path: string): boolean => path.startsWith(`${missing.value}/`);
  const write = plan.write.filter(({ path }) => !isBelow(path));
  return waitForMounts({ host }, document, { ...plan, write, left: [...plan.left, ...paths.filter(isBelow)] });
}

const noticeContextOf = (
  { dependencies: { host, state } }: RerenderContext,
  reason: FileChangeReason,
): FileChangeContext => ({
  host,
  reason,
  warn: (message) => state.events.add({ atMs: host.clock.nowMs(), kind: "rendered", severity: "warning", message }),
});

async function rollBackRerender(
  context: RerenderContext,
  record: UndoRecord,
  error: AppError,
): Promise<Result<never, AppError>> {
  const { host, paths } = context.dependencies;
  const restored = await restoreUndoSnapshot(noticeContextOf(context, "recovery"), paths.stateDir, record);
  if (restored.ok) await closeUndoRecord(host, paths.stateDir, record, "undone");
  return { ok: false, error };
}

/**
 * Records the re-render. The baseline gets the new render version only if no file was left, so that any remainder shows
 * as pending.
 */
function recordRerender(
  { dependencies, run, baseline, document, renderVersion }: RerenderContext,
  { write, left }: RerenderPlan,
  k0sVersion: string,
): Result<void, AppError> {
  const { host, state } = dependencies;
  const recorded = left.length === 0 ? renderVersion : baseline.renderVersion;
  const digests = new Map(Object.entries(baseline.rendered));
  for (const { path, content } of write) digests.set(path, sha256Of(content));
  const hash = hashRenderInputs({
    ...baseline,
    document,
    secrets: baseline.secretFingerprints,
    k0sVersion,
    fingerprintKey: ensureFingerprintKey(state.meta, host.random),
    isHandedOver: state.handover.done() !== undefined,
    renderVersion: recorded,
  });
  const next: AppliedConfigBaseline = {
    ...baseline,
    k0sVersion,
    rendered: Object.fromEntries([...digests].toSorted(([a], [b]) => (a < b ? -1 : 1))),
    renderVersion: recorded,
    inputHash: hash,
    atMs: host.clock.nowMs(),
  };
  return runStateTransaction(state, () => {
    state.baseline.set(next);
    state.meta.set("rendered", JSON.stringify({ operation: run.id, renderVersion } satisfies LastConfigRerender));
  });
}
