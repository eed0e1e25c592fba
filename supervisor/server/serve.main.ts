/** The entry point of `corium serve`, the API daemon. This is the only file that knows all of the daemon's parts. */
import { parseDocument } from "../../config/load.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";
import { redactRawDocument } from "../../config/redact.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import { fingerprintSecret } from "../../apply/fingerprint.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOnNewCaConnection, pendingOperatorCaOf, confirmOrCancelApply } from "../../apply/waiting.ts";
import { adoptBaseline } from "../../apply/adopt.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { recordChangedK0sVersion } from "../../apply/rerender/follow-k0s.ts";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import { readDiskInventory } from "../../disks/read-inventory.ts";
import { checkDiskUsability } from "../../disks/select.ts";
import { createHardwareReader } from "../../lib/host/hardware.ts";
import { withGcForLargeText, withGcAfterLargeOutput } from "../../lib/host/heap.ts";
import { createUpgradeService } from "../upgrade/service.ts";
import { createSystemdNotify } from "../../lib/host/notify.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { watchPaths } from "../../lib/host/watch.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler, CommandIo } from "../../lib/core/command.ts";
import { createLastValueCache } from "../../lib/core/memoize.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { loadX509 } from "../../lib/pki/x509.ts";
import { runUntilStopped, withStoppableWaits } from "../../lib/wait/stoppable-host.ts";
import { finishPendingSecretChange } from "../../provision/machine/store-secrets.ts";
import { createSeedReader } from "../../provision/seed/read.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createInMemoryState, openState, openStateWithoutBaseline } from "../../state/open.ts";
import { finishInterruptedOperations, withOperationEndListener } from "../../state/runner.ts";
import { removeStaleBackupStaging } from "../backup/staging-cleanup.ts";
import { readDiskMoveMarker } from "../node/machine-change.ts";
import { postponeInterruptedChangeRecovery, recoverInterruptedChanges } from "../operations/startup-recovery.ts";
import { createBootstrapControl } from "../node/bootstrap-control.ts";
import { createStatusCollectors } from "../status/collectors.ts";
import { createInstallPreflight } from "../first-boot/installer.ts";
import { createFirstBootPlanner } from "../first-boot/preview.ts";
import { createDiskIdentityReader } from "../node/disk-identities.ts";
import { tryReadBootFacts, readHostnameAndOsInfo } from "../node/machine.ts";
import { claimByBootMedia } from "../node/media-claim.ts";
import { warnAboutOtherInstallations } from "../node/other-systems.ts";
import { findNodeDocument, readApiAccessSettings } from "../node/own-document.ts";
import { isAwaitingClaimAfterReKey } from "../node/re-key.ts";
import { isResetInProgress } from "../node/reset-files.ts";
import { createResetService } from "../operations/reset-service.ts";
import { createRestoreUploadReceiver, removeOrphanedRestoreUploads } from "../restore/upload.ts";
import { loadOrCreateServerIdentity } from "../node/server-identity.ts";
import { createNodeStatusService } from "../status/status.ts";
import type { ConfigStatus } from "../status/config-status.ts";
import { withTimeoutFallback } from "../node/deadline.ts";
import { createWriteBufferedState } from "../node/buffered-state.ts";
import { removeStaleTemporaryFiles } from "../node/temporary-files.ts";
import { createDaemonWatches } from "../watches/all.ts";
import { UPGRADE_LOCK_GRANT_TIMER_UNIT } from "../upgrade/auto/grant-watch.ts";
import { createEncryptedVolumeService, warnAboutMissingRecoveryKeys } from "../node/volumes.ts";
import { createApi } from "./app.ts";
import { flushRefusalCountsUntil } from "./audit.ts";
import { createAuthenticator } from "./caller.ts";
import { createCaChallengeService } from "./ca-challenge.ts";
import { createConnectionRegistry } from "./connections.ts";
import type { ClaimCodeVerifier } from "./enrollment.ts";
import { startListeners } from "./start-listeners.ts";
import { loadOrCreateClaimCode } from "./enrollment.ts";
import { findForbiddenEnvVariables, parseServeOptions, type ServeOptions } from "./serve-options.ts";
import { watchDocumentApiSettings } from "./own-document-watch.ts";
import type { ApiServices } from "./services.ts";
import { stringify } from "yaml";
import { PERSISTENT_ETC_PATHS } from "../../provision/parts/table.ts";

const EXIT_USAGE = 2;
/** The unit has RestartPreventExitStatus=78, so systemd does not restart a daemon that the document has disabled. */
export const EXIT_API_DISABLED = 78;
/** The first lookup of the node's document, which may be behind a URL, delays the start by at most this long. */
const DOCUMENT_LOOKUP_TIMEOUT_MS = 3_000;
const RESPONSE_GRACE_MS = 1_000;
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
  const status = await serve(options, io);
  // The daemon exits when the API is disabled, so a timer takes over granting the upgrade lock to workers.
  if (status === EXIT_API_DISABLED && options.isNode)
    await createRealHost().systemd.start(UPGRADE_LOCK_GRANT_TIMER_UNIT, { noBlock: true });
  return status;
};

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
  const steady = createWriteBufferedState(opened.ok ? opened.value : (incomplete ?? createInMemoryState()), {
    clock: host.clock,
    emit,
  });
  const state = withOperationEndListener(steady, () => wakeWatches?.());
  const stateProblem = opened.ok ? undefined : opened.error;
  const parse = (text: string, nowMs: number) =>
    withGcForLargeText(text, () => parseDocument(text, { nowMs, k0sVersions: listedK0sVersions }));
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
  const adopted = new AbortController();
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

  const bootstrap = createBootstrapControl(host, paths);
  const inventoryOf = () => readDiskInventory(host, boot ?? { mode: "disk" });
  const volumes = createEncryptedVolumeService(host, state);
  const identities = createDiskIdentityReader(host);
  const watches = createDaemonWatches({
    ...gate,
    emit,
    inventory: inventoryOf,
    identities,
    ...(boot?.isMirrored === true ? { mirrored: boot.installation ?? "" } : {}),
    config: {
      watchPaths: (watched, wake) =>
        watchPaths(watched, () => {
          status.invalidate();
          wake();
        }),
      read: (): Promise<ConfigStatus> => status.config(),
      ...(isKeptEtc ? { keptConfig: `${paths.keptEtc}/corium/config.yaml` } : {}),
    },
  });
  const backups = { host, state, paths, version, openBucket: openS3Bucket };
  const upgrades =
    options.isNode && boot?.mode === "disk" ? createUpgradeService({ ...gate, boot, backups }) : undefined;
  const status = createNodeStatusService({
    upgrades,
    host,
    paths,
    state,
    version,
    bootstrap,
    diskMove,
    lost: watches.membership.lost,
    addons: watches.addons.addons,
    etcd: watches.etcd.health,
    healthProblems: watches.healthProblems,
    collectors: createStatusCollectors(host, state, {
      hardware: createHardwareReader(),
      volumes,
      identities,
      peers: watches.overlays.memory,
      vip: watches.vip.memory,
      ...booted,
    }),
    ...booted,
    ...(stateProblem === undefined ? {} : { stateProblem }),
  });
  wakeWatches = () => {
    status.invalidate();
    watches.wake();
  };
  const redacted = createLastValueCache<string>();
  const services: ApiServices = {
    host,
    paths,
    version,
    state,
    bootstrap,
    ...(stateProblem === undefined ? {} : { stateProblem }),
    ...(enrollment === undefined ? {} : { enrollment }),
    config: {
      parse: (text, nowMs = host.clock.nowMs()) => parse(text, nowMs),
      findOwn,
      redact(text) {
        const key = ensureFingerprintKey(state.meta, host.random);
        return redacted(`${key} ${text}`, () => withGcForLargeText(text, () => redactForReaders(text, key)));
      },
    },
    status: {
      ...status,
      async disks() {
        const inventory = await inventoryOf();
        if (!inventory.ok) return inventory;
        return ok(inventory.value.disks.map((disk) => ({ ...disk, ...checkDiskUsability(disk, inventory.value) })));
      },
    },
    apply: {
      apply: (request) => handleApplyRequest(gate, request),
      greet: (connection) => confirmOnNewCaConnection(gate, connection),
      resume: (operation, decision) => confirmOrCancelApply(gate, operation, decision),
    },
    ...(boot?.mode === "live" && options.isNode
      ? { install: createInstallPreflight({ host, state, version, boot, readInventory: inventoryOf }) }
      : {}),
    ...(options.isNode && {
      planFirstBoot: createFirstBootPlanner({ ...gate, boot: boot ?? { mode: "disk" }, readInventory: inventoryOf }),
    }),
    diskMove,
    upgrades,
    isInstalled: upgrades !== undefined,
    ...(isKeptEtc ? { backups } : {}),
    caChallenge: createCaChallengeService(host),
    connections,
    volumes,
    disks: watches.arrays.disks,
    ...(isKeptEtc ? { diskAdditions: watches.arrays.additions } : {}),
    arrayStarts: watches.arrays.starts,
    unfinishedJoins: watches.unfinishedJoins,
    ...(isKeptEtc && stateProblem === undefined && diskMove === undefined ? { standDown: watches.standDown } : {}),
    ...(isAdoptable ? { adopt: adoptThenRestart(gate, () => adopted.abort()) } : {}),
    ...(boot?.mode === "live"
      ? {}
      : {
          reset: createResetService({ host, paths, state, version, readInventory: inventoryOf }),
          restore: {
            ...gate,
            emit,
            readInventory: inventoryOf,
            freeBytes: (path) => host.large.freeBytes(path),
            upload: createRestoreUploadReceiver(host),
          },
        }),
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
  notify("READY=1");
  // Loading the library now spares the first caller the wait.
  setTimeout(loadX509, 0);
  if (stateProblem === undefined) {
    warnAboutMissingRecoveryKeys(host, state, volumes).catch((thrown: unknown) => emit(String(thrown)));
  }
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
  if (conditions.isNode && conditions.hasState && boot !== undefined) {
    const others = { host, state, boot, inventory: inventoryOf, emit, signal: shutdown.signal };
    warnAboutOtherInstallations(others).catch((thrown: unknown) => emit(String(thrown)));
  }
  const signal = AbortSignal.any([io.signal, adopted.signal]);
  const isDisabled = await watchDocumentApiSettings({ services, state, mode, findOwn, emit, signal });
  clearInterval(watchdog);
  notify("STOPPING=1");
  shutdown.abort();
  await Promise.all([remote.close(), local.close(), watching, flushing, recovering]);
  state.close();
  return isDisabled ? EXIT_API_DISABLED : 0;
}

/**
 * After an adoption the state is complete. The daemon restarts once the response is sent, to start the parts that
 * needed the state.
 */
function adoptThenRestart(gate: ApplyDependencies, restart: () => void): NonNullable<ApiServices["adopt"]> {
  return async (request) => {
    const outcome = await adoptBaseline(gate, request);
    if (outcome.kind === "answer" && outcome.answer.status === "adopted") setTimeout(restart, RESPONSE_GRACE_MS);
    return outcome;
  };
}

async function feedWatchdogUntil(work: Promise<void>, notify: (message: string) => void): Promise<void> {
  notify("READY=1");
  const watchdog = setInterval(() => notify("WATCHDOG=1"), WATCHDOG_INTERVAL_MS);
  await work.finally(() => clearInterval(watchdog));
}

/** Once this is true, the document can no longer claim the node. */
const isOwnerDecided = (state: NodeStateStore): boolean =>
  state.claim.get() !== undefined || isAwaitingClaimAfterReKey(state);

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
    (state.baseline.get() === undefined || isAwaitingClaimAfterReKey(state));
  if (!isClaimable) {
    await host.files.remove(paths.enrollment);
    return undefined;
  }
  const enrollment = await loadOrCreateClaimCode(host, paths.enrollment, serverFingerprint);
  return enrollment.ok ? enrollment.value : enrollment.error;
}

/**
 * Replaces secrets, add-on values, patches and Secret manifests with keyed fingerprints, which reveal nothing about the
 * values.
 */
function redactForReaders(text: string, key: string): string {
  const { raw } = parseDocument(text, { nowMs: 0 });
  const mark = (_path: string, value: unknown): string =>
    fingerprintSecret(key, typeof value === "string" ? value : JSON.stringify(value));
  return stringify(redactRawDocument(raw, { isForReadonlyRole: true, mark }));
}
