/** The entry point of `corium serve`, the API daemon. It recovers interrupted work, starts the daemon and stops it. */
import { raiseGenerationIfDegraded } from "../../boot/mirror/generation.ts";
import { readSystemMirror } from "../../boot/mirror/read.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";
import { pendingOperatorCaOf } from "../../apply/waiting.ts";
import { recordChangedK0sVersion } from "../../apply/rerender/follow-k0s.ts";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { withGcForLargeText, withGcAfterLargeOutput } from "../../lib/host/heap.ts";
import { createSystemdNotify } from "../../lib/host/notify.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler, CommandIo } from "../../lib/core/command.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { version } from "../../lib/core/version.ts";
import { loadX509 } from "../../lib/pki/x509.ts";
import { runUntilStopped, withStoppableWaits } from "../../lib/wait/stoppable-host.ts";
import { finishPendingSecretChange } from "../../provision/machine/store-secrets.ts";
import { createSeedReader } from "../../provision/seed/read.ts";
import { openCopyReadOnly } from "../../state/copy-restore.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createInMemoryState, openState, openStateWithoutBaseline } from "../../state/open.ts";
import { finishInterruptedOperations, withOperationEndListener } from "../../state/runner.ts";
import { removeStaleBackupStaging } from "../backup/staging-cleanup.ts";
import { recordDaemonStart, recordDaemonStop, reportDaemonCrashes } from "../node/lifecycle/daemon-run.ts";
import { readDiskMoveMarker } from "../node/lifecycle/machine-change.ts";
import { postponeInterruptedChangeRecovery, recoverInterruptedChanges } from "../operations/startup-recovery.ts";
import { tryReadBootFacts, readHostnameAndOsInfo } from "../node/machine.ts";
import { claimByBootMedia } from "../node/identity/media-claim.ts";
import { warnAboutOtherInstallations } from "../node/storage/other-systems.ts";
import { findNodeDocument, parseOwnDocument, readApiAccessSettings } from "../node/document/own-document.ts";
import { acceptsClaimInService } from "../node/identity/late-claim.ts";
import { isAwaitingClaimAfterReKey } from "../node/identity/re-key.ts";
import { isResetInProgress } from "../node/lifecycle/reset-files.ts";
import { removeOrphanedRestoreUploads } from "../restore/upload.ts";
import { loadOrCreateServerIdentity } from "../node/identity/server-identity.ts";
import { withTimeoutFallback } from "../node/deadline.ts";
import { createWriteBufferedState } from "../node/buffered-state.ts";
import { removeStaleTemporaryFiles } from "../node/temporary-files.ts";
import { UPGRADE_LOCK_GRANT_TIMER_UNIT } from "../upgrade/auto/grant-watch.ts";
import { createApi } from "./app.ts";
import { startAuditJournal } from "./audit-journal.ts";
import { flushRefusalCountsUntil } from "./audit.ts";
import { createAuthenticator } from "./caller.ts";
import { createConnectionRegistry } from "./connections.ts";
import { waitForDatabaseDamage } from "./database-watch.ts";
import type { ClaimCodeVerifier } from "./enrollment.ts";
import { startListeners } from "./start-listeners.ts";
import { loadOrCreateClaimCode } from "./enrollment.ts";
import { findForbiddenEnvVariables, parseServeOptions, type ServeOptions } from "./serve-options.ts";
import { watchDocumentApiSettings } from "./own-document-watch.ts";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";
import { createDaemonServices } from "./services.main.ts";

const EXIT_USAGE = 2;
/** The unit has RestartPreventExitStatus=78, so systemd does not restart a daemon that the document has disabled. */
export const EXIT_API_DISABLED = 78;
/** The first lookup of the node's document, which may be behind a URL, delays the start by at most this long. */
const DOCUMENT_LOOKUP_TIMEOUT_MS = 3_000;
export const WATCHDOG_INTERVAL_MS = 5_000;

export const serveCommand: CliCommandHandler = async (argv, io) => {
  const options = parseServeOptions(argv);
  if (options === undefined) {
    io.err("usage: corium serve [--state-dir DIR] [--run-dir DIR] [--address IP] [--port N]\n");
    return EXIT_USAGE;
  }
  const forbidden = findForbiddenEnvVariables(io.env);
  if (forbidden.length > 0) {
    io.err(
      `corium serve: refusing to start with ${forbidden.join(", ")} set in the environment\n  hint: unset it in the unit\n`,
    );
    return 1;
  }
  const run = { host: createRealHost(), paths: options.paths };
  await recordDaemonStart(run);
  const status = await serve(options, io);
  if (status === 0 || status === EXIT_API_DISABLED) await recordDaemonStop(run);
  if (status === EXIT_API_DISABLED && options.isNode) await prepareToRunWithoutDaemon(options, io);
  return status;
};

/** Without the watches, a timer grants the upgrade lock to workers, and the system mirror is checked once per boot. */
async function prepareToRunWithoutDaemon({ paths }: ServeOptions, io: CommandIo): Promise<void> {
  const host = createRealHost();
  await host.systemd.start(UPGRADE_LOCK_GRANT_TIMER_UNIT, { noBlock: true });
  const boot = await tryReadBootFacts(host, paths);
  if (boot?.isMirrored !== true) return;
  const mirror = await readSystemMirror(host, boot.installation ?? "");
  const raised = mirror.ok ? await raiseGenerationIfDegraded(host, mirror.value) : mirror;
  if (!raised.ok) io.err(`corium serve: ${formatError(raised.error)}\n`);
}

async function serve(options: ServeOptions, io: CommandIo): Promise<number> {
  const { paths } = options;
  const emit = (text: string): void => io.err(`corium serve: ${text}\n`);
  const notify = createSystemdNotify(io.env["NOTIFY_SOCKET"]);
  const boot = await tryReadBootFacts(createRealHost(), paths);
  const isKeptEtc = options.isNode && boot?.mode !== "live";
  const real = createRealHost(isKeptEtc ? { keptEtc: { directory: paths.keptEtc, paths: PERSISTENT_ETC_PATHS } } : {});
  const host: Host = { ...real, exec: withGcAfterLargeOutput(real.exec) };

  const opened = openState(paths);
  if (opened.ok) opened.value.shrinkIfMostlyUnused();
  else emit(formatError(opened.error));
  let wakeWatches: (() => void) | undefined;
  const incomplete = opened.ok ? undefined : openStateWithoutBaseline(paths);
  const found = opened.ok ? opened.value : (incomplete ?? openCopyReadOnly(paths));
  const steady = createWriteBufferedState(found ?? createInMemoryState(), { clock: host.clock, emit });
  const state = withOperationEndListener(steady, () => wakeWatches?.());
  startAuditJournal({ state, emit });
  const stateProblem = opened.ok ? undefined : opened.error;
  const parse = (text: string, nowMs: number) =>
    withGcForLargeText(text, () => parseOwnDocument(state, text, { nowMs, k0sVersions: listedK0sVersions }));
  const connections = createConnectionRegistry();
  const gate = { host, paths, state, version, parse, lastConnection: () => connections.last };
  await removeStaleTemporaryFiles({ host, paths, isNode: options.isNode });
  if (options.isNode) {
    // The unit is ordered before bootstrap.
    const finished = await finishPendingSecretChange(host);
    if (!finished.ok) emit(formatError(finished.error));
    for (const failure of await removeStaleBackupStaging({ host, state })) emit(formatError(failure));
    await removeOrphanedRestoreUploads(host, paths);
  }
  const shutdown = new AbortController();
  const stopSignal = AbortSignal.any([io.signal, shutdown.signal]);
  // The daemon opens its database only when it starts, so it exits for systemd to restart it.
  const restart = new AbortController();
  let recovering: Promise<void> | undefined;
  const diskMove = await readDiskMoveMarker(host, paths);
  if (diskMove !== undefined) await postponeInterruptedChangeRecovery(gate);
  else if (stateProblem === undefined) {
    // The unit starts before k0s, so files that an apply left half written are rolled back before anything reads them.
    recovering = (await recoverInterruptedChanges({ ...gate, boot, emit }, stopSignal)).waiting;
    // When the daemon does not run on a node, these files belong to the host.
    if (options.isNode && boot?.mode === "disk" && recovering === undefined) {
      // Rendering may wait for mounts. If it is stopped there, the next start renders again.
      await runUntilStopped(io.signal, () => rerenderIfNeeded({ ...gate, host: withStoppableWaits(host, io.signal) }));
      if (io.signal.aborted) {
        state.close();
        return 0;
      }
      await recordChangedK0sVersion(gate);
    }
  }

  const isAdoptable = incomplete !== undefined && !(await isResetInProgress(host, paths));
  // None of these operations is resumed, and none may block the adoption.
  if (isAdoptable) finishInterruptedOperations(state, host.clock.nowMs(), { isResetting: false });

  // The CA on the boot media takes precedence over one in a document, which is read next.
  const claimed = stateProblem === undefined ? await claimByBootMedia(gate) : undefined;
  if (claimed?.ok === false) emit(formatError(claimed.error));

  const booted = boot === undefined ? {} : { boot };
  // With `--state-dir` the daemon does not run on a node, so it must not read the host's USB drives.
  const seeds = options.isNode
    ? { readSeeds: createSeedReader(host, { ...booted, directory: `${paths.runDir}/seed/apid` }) }
    : {};
  const lookup = { host, paths, state, ...booted, ...seeds };
  const findOwn = () => findNodeDocument(lookup);
  const mode = await withTimeoutFallback(
    findOwn().then((own) => readApiAccessSettings(host, own, { isClaimed: isOwnerDecided(state), signal: io.signal })),
    DOCUMENT_LOOKUP_TIMEOUT_MS,
    undefined,
  );
  if (mode?.isEnabled === false) {
    emit("the document disables the API; exiting");
    // Nothing else would release k0s after the recovery.
    if (recovering !== undefined) await feedWatchdogUntil(recovering, notify);
    state.close();
    return EXIT_API_DISABLED;
  }

  const { hostname } = await readHostnameAndOsInfo(host);
  const identity = await loadOrCreateServerIdentity(host, paths, hostname === "" ? "corium" : hostname);
  if (!identity.ok) {
    emit(formatError(identity.error));
    return 1;
  }
  const enrollment = await openEnrollmentIfClaimable(host, paths, state, stateProblem, identity.value.fingerprint);
  if (enrollment !== undefined && "code" in enrollment) {
    emit(formatError(enrollment));
    return 1;
  }

  const { services, watches, inventoryOf } = createDaemonServices({
    gate,
    isNode: options.isNode,
    isKeptEtc,
    boot,
    diskMove,
    stateProblem,
    enrollment,
    connections,
    findOwn,
    emit,
    onAdopted: isAdoptable ? () => restart.abort() : undefined,
  });
  wakeWatches = () => {
    services.status.invalidate();
    watches.wake();
  };
  const handle = createApi(services).fetch;
  const created = await host.files.mkdir(paths.runDir, { mode: 0o755 });
  if (!created.ok) {
    emit(formatError(created.error));
    return 1;
  }
  const listeners = await startListeners(
    options,
    {
      certificate: identity.value.certificate,
      privateKey: identity.value.privateKey,
      authenticate: createAuthenticator(state, host.clock, () => pendingOperatorCaOf(state)),
      handle,
      connections,
    },
    { wasReKeyed: isAwaitingClaimAfterReKey(state) },
  );
  if (!listeners.ok) {
    emit(formatError(listeners.error));
    return 1;
  }
  const { remote, local } = listeners.value;
  // The code appears only now, because a script may use it at once.
  const published = await enrollment?.publish();
  if (published?.ok === false) {
    emit(formatError(published.error));
    await Promise.all([remote.close(), local.close()]);
    return 1;
  }
  notify("READY=1");
  // Loading the library now spares the first caller the wait.
  setTimeout(loadX509, 0);
  if (stateProblem === undefined)
    services.encryption?.warnAboutProblems().catch((thrown: unknown) => emit(String(thrown)));
  // Callers that passed port 0 read the port from this line.
  emit(`listening on port ${remote.port}, fingerprint ${identity.value.fingerprint}`);

  const watchdog = setInterval(() => {
    // The watchdog is fed even when the database is lost. A restart would not repair it and would take the API down.
    notify("WATCHDOG=1");
  }, WATCHDOG_INTERVAL_MS);
  const conditions = {
    hasState: stateProblem === undefined,
    isNode: options.isNode,
    isOwnBoard: diskMove === undefined,
  };
  const watching = watches.watch(conditions, stopSignal);
  const flushing = flushRefusalCountsUntil(services, stopSignal);
  const reporting = reportDaemonCrashes(gate, stopSignal);
  if (conditions.isNode && conditions.hasState && boot !== undefined) {
    const others = { host, state, boot, inventory: inventoryOf, emit, signal: shutdown.signal };
    warnAboutOtherInstallations(others).catch((thrown: unknown) => emit(String(thrown)));
  }
  void waitForDatabaseDamage({ clock: host.clock, state }, stopSignal).then((damage) => {
    if (damage === undefined) return;
    emit(`${damage.message}; restarting`);
    restart.abort();
  });
  const signal = AbortSignal.any([io.signal, restart.signal]);
  const isDisabled = await watchDocumentApiSettings({ services, state, mode, findOwn, emit, signal });
  clearInterval(watchdog);
  notify("STOPPING=1");
  shutdown.abort();
  await Promise.all([remote.close(), local.close(), watching, flushing, reporting, recovering]);
  state.close();
  return isDisabled ? EXIT_API_DISABLED : 0;
}

async function feedWatchdogUntil(work: Promise<void>, notify: (message: string) => void): Promise<void> {
  notify("READY=1");
  const watchdog = setInterval(() => notify("WATCHDOG=1"), WATCHDOG_INTERVAL_MS);
  await work.finally(() => clearInterval(watchdog));
}

/** Once this is true, the document can no longer claim the node. */
const isOwnerDecided = (state: NodeStateStore): boolean =>
  (state.claim.get() ?? state.baseline.get()) !== undefined || isAwaitingClaimAfterReKey(state);

async function openEnrollmentIfClaimable(
  host: Host,
  paths: NodePaths,
  state: NodeStateStore,
  stateProblem: AppError | undefined,
  serverFingerprint: string,
): Promise<ClaimCodeVerifier | AppError | undefined> {
  const isClaimable =
    stateProblem === undefined &&
    !(await isResetInProgress(host, paths)) &&
    state.claim.get() === undefined &&
    (state.baseline.get() === undefined || acceptsClaimInService(state));
  if (!isClaimable) {
    await host.files.remove(paths.enrollment);
    return undefined;
  }
  const enrollment = await loadOrCreateClaimCode(host, paths.enrollment, serverFingerprint, { isDeferred: true });
  return enrollment.ok ? enrollment.value : enrollment.error;
}
