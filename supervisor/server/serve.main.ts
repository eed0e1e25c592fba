/** The entry point of `corium serve`, the API daemon. This is the only file that knows all of the daemon's parts. */
import { parseDocument } from "../../config/load.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";
import { redactPlain } from "../../config/redact.ts";
import { nodeFingerprintKey } from "../../apply/fingerprint-key.ts";
import { fingerprint } from "../../apply/fingerprint.ts";
import { serveApply } from "../../apply/service/serve.ts";
import { confirmByConnection, newCaOf, resumeApply } from "../../apply/waiting.ts";
import { adoptBaseline } from "../../apply/adopt.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { followK0s } from "../../apply/rerender/follow-k0s.ts";
import { rerender } from "../../apply/rerender/rerender.ts";
import { readInventory } from "../../disks/read-inventory.ts";
import { judgeDisk } from "../../disks/select.ts";
import { hardwareReader } from "../../lib/host/hardware.ts";
import { collectingAround, collectingExec } from "../../lib/host/heap.ts";
import { createUpgradeService } from "../upgrade/service.ts";
import { realNotify } from "../../lib/host/notify.ts";
import { realHost } from "../../lib/host/real.ts";
import { realBucket } from "../../lib/host/s3.ts";
import { watchPaths } from "../../lib/host/watch.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { Command, CommandIo } from "../../lib/core/command.ts";
import { last } from "../../lib/core/last.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { loadX509 } from "../../lib/pki/x509.ts";
import { finishSecrets } from "../../provision/machine/store-secrets.ts";
import { seedReader } from "../../provision/seed/read.ts";
import type { State } from "../../state/open.ts";
import { memoryState, openState, openWithoutBaseline } from "../../state/open.ts";
import { closeCutOff, onOperationEnd } from "../../state/runner.ts";
import { removeLeftovers } from "../backup/leftovers.ts";
import { readOtherBoard } from "../node/board.ts";
import { postponeCutApplies, recoverCutApplies } from "../operations/cut-apply.ts";
import { bootstrapControl } from "../node/bootstrap-control.ts";
import { nodeCollectors } from "../status/collectors.ts";
import { createInstaller } from "../first-boot/installer.ts";
import { identityReader } from "../node/disk-identities.ts";
import { readBootFacts, readMachine } from "../node/machine.ts";
import { reportOtherSystems } from "../node/other-systems.ts";
import { findOwnDocument, readApiMode } from "../node/own-document.ts";
import { isReKeyed } from "../node/re-key.ts";
import { isResetting } from "../node/reset-files.ts";
import { createResetService } from "../operations/reset-service.ts";
import { newUpload, removeLostUploads } from "../restore/upload.ts";
import { openServerIdentity } from "../node/server-identity.ts";
import { createStatus } from "../status/status.ts";
import type { ConfigStatus } from "../status/config-status.ts";
import { withDeadline } from "../node/deadline.ts";
import { steadyState } from "../node/steady-state.ts";
import { removeTemporaries } from "../node/temporary-files.ts";
import { daemonWatches } from "../watches/all.ts";
import { GRANT_TIMER } from "../upgrade/auto/grant-watch.ts";
import { nodeVolumes, remindOfRecovery } from "../node/volumes.ts";
import { createApi } from "./app.ts";
import { createDoor } from "./caller.ts";
import { caChallenge } from "./ca-challenge.ts";
import { countConnections } from "./connections.ts";
import type { Enrolment } from "./enrolment.ts";
import { openDoors } from "./doors.ts";
import { openEnrolment } from "./enrolment.ts";
import { forbiddenIn, parseOptions, type ServeOptions } from "./serve-options.ts";
import { watchOwnDocument } from "./own-document-watch.ts";
import type { ApiServices } from "./services.ts";
import { stringify } from "yaml";
import { KEPT_ETC } from "../../provision/parts/table.ts";

const EXIT_USAGE = 2;
/** The unit has RestartPreventExitStatus=78, so systemd does not restart a daemon that the document has disabled. */
export const EXIT_DISABLED = 78;
/** The first lookup of the node's document, which may be behind a URL, delays the start by at most this long. */
const DOCUMENT_LOOKUP_TIMEOUT_MS = 3_000;
const RESPONSE_GRACE_MS = 1_000;
export const WATCHDOG_MS = 5_000;

export const serveCommand: Command = async (argv, io) => {
  const options = parseOptions(argv);
  if (options === undefined) {
    io.err("usage: corium serve [--state-dir DIR] [--run-dir DIR] [--address IP] [--port N]\n");
    return EXIT_USAGE;
  }
  const forbidden = forbiddenIn(io.env);
  if (forbidden.length > 0) {
    io.err(
      `corium serve: refuses to start with ${forbidden.join(", ")} in its environment\n  hint: unset it in the unit\n`,
    );
    return 1;
  }
  const status = await serve(options, io);
  // Without the daemon, nothing else would notice a worker that requests the upgrade lock.
  if (status === EXIT_DISABLED && options.isNode) await realHost().systemd.start(GRANT_TIMER, { noBlock: true });
  return status;
};

async function serve(options: ServeOptions, io: CommandIo): Promise<number> {
  const { paths } = options;
  const say = (text: string): void => io.err(`corium serve: ${text}\n`);
  const notify = realNotify(io.env["NOTIFY_SOCKET"]);
  const boot = await readBootFacts(realHost(), paths);
  const isKeptEtc = options.isNode && boot?.mode !== "live";
  const real = realHost(isKeptEtc ? { keptEtc: { folder: paths.keptEtc, paths: KEPT_ETC } } : {});
  const host: Host = { ...real, exec: collectingExec(real.exec) };

  const opened = openState(paths);
  if (!opened.ok) say(formatError(opened.error));
  let wakeWatches: (() => void) | undefined;
  const incomplete = opened.ok ? undefined : openWithoutBaseline(paths);
  const steady = steadyState(opened.ok ? opened.value : (incomplete ?? memoryState()), { clock: host.clock, say });
  const state = onOperationEnd(steady, () => wakeWatches?.());
  const stateProblem = opened.ok ? undefined : opened.error;
  const parse = (text: string, nowMs: number) =>
    collectingAround(text, () => parseDocument(text, { nowMs, k0sVersions: listedK0sVersions }));
  const connections = countConnections();
  const gate = { host, paths, state, version, parse, lastConnection: () => connections.last };
  await removeTemporaries({ host, paths, isNode: options.isNode });
  if (options.isNode) {
    // The unit is ordered before bootstrap.
    const finished = await finishSecrets(host);
    if (!finished.ok) say(formatError(finished.error));
    for (const failure of await removeLeftovers({ host, state })) say(formatError(failure));
    await removeLostUploads(host, paths);
  }
  const shutdown = new AbortController();
  const stopSignal = AbortSignal.any([io.signal, shutdown.signal]);
  const adopted = new AbortController();
  let recovering: Promise<void> | undefined;
  const otherBoard = await readOtherBoard(host, paths);
  if (otherBoard !== undefined) await postponeCutApplies(gate);
  else if (stateProblem === undefined) {
    // The unit starts before k0s, so files that an apply left half written are rolled back before anything reads them.
    recovering = (await recoverCutApplies({ ...gate, boot, say }, stopSignal)).waiting;
    // When the daemon does not run on a node, these files belong to the host.
    if (options.isNode && boot?.mode === "disk" && recovering === undefined) {
      await rerender(gate);
      await followK0s(gate);
    }
  }

  const isAdoptable = incomplete !== undefined && !(await isResetting(host, paths));
  // None of these operations is resumed, and none may block the adoption.
  if (isAdoptable) closeCutOff(state, host.clock.nowMs(), { isResetting: false });

  const booted = boot === undefined ? {} : { boot };
  // With `--state-dir` the daemon does not run on a node, so it must not read the host's USB drives.
  const seeds = options.isNode
    ? { readSeeds: seedReader(host, { ...booted, folder: `${paths.runDir}/seed/apid` }) }
    : {};
  const lookup = { host, paths, state, ...booted, ...seeds };
  const findOwn = () => findOwnDocument(lookup);
  const mode = await withDeadline(
    findOwn().then((own) => readApiMode(host, own, { isClaimed: isOwnerDecided(state), signal: io.signal })),
    DOCUMENT_LOOKUP_TIMEOUT_MS,
    undefined,
  );
  if (mode?.isEnabled === false) {
    say("the document turns the API off");
    // Nothing else would release k0s after the recovery.
    if (recovering !== undefined) await feedWatchdogUntil(recovering, notify);
    state.close();
    return EXIT_DISABLED;
  }

  const { hostname } = await readMachine(host);
  const identity = await openServerIdentity(host, paths, hostname === "" ? "corium" : hostname);
  if (!identity.ok) {
    say(formatError(identity.error));
    return 1;
  }
  const enrolment = await openEnrollmentIfClaimable(host, paths, state, stateProblem, identity.value.fingerprint);
  if (enrolment !== undefined && "code" in enrolment) {
    say(formatError(enrolment));
    return 1;
  }

  const bootstrap = bootstrapControl(host, paths);
  const inventoryOf = () => readInventory(host, boot ?? { mode: "disk" });
  const volumes = nodeVolumes(host, state);
  const identities = identityReader(host);
  const watches = daemonWatches({
    ...gate,
    say,
    inventory: inventoryOf,
    identities,
    ...(boot?.isMirrored === true ? { mirrored: boot.installation ?? "" } : {}),
    config: {
      watchPaths: (watched, wake) =>
        watchPaths(watched, () => {
          status.outdate();
          wake();
        }),
      read: (): Promise<ConfigStatus> => status.config(),
      ...(isKeptEtc ? { keptConfig: `${paths.keptEtc}/corium/config.yaml` } : {}),
    },
  });
  const backups = { host, state, paths, version, openBucket: realBucket };
  const upgrades =
    options.isNode && boot?.mode === "disk" ? createUpgradeService({ ...gate, boot, backups }) : undefined;
  const status = createStatus({
    upgrades,
    host,
    paths,
    state,
    version,
    bootstrap,
    otherBoard,
    lost: watches.membership.lost,
    addons: watches.addons.addons,
    etcd: watches.etcd.health,
    troubles: watches.troubles,
    collectors: nodeCollectors(host, state, {
      hardware: hardwareReader(host.clock),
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
    status.outdate();
    watches.wake();
  };
  const redacted = last<string>();
  const services: ApiServices = {
    host,
    paths,
    version,
    state,
    bootstrap,
    ...(stateProblem === undefined ? {} : { stateProblem }),
    ...(enrolment === undefined ? {} : { enrolment }),
    config: {
      parse: (text, nowMs = host.clock.nowMs()) => parse(text, nowMs),
      findOwn,
      redact(text) {
        const key = nodeFingerprintKey(state.meta, host.random);
        return redacted(`${key} ${text}`, () => collectingAround(text, () => redactForReaders(text, key)));
      },
    },
    status: {
      ...status,
      async disks() {
        const inventory = await inventoryOf();
        if (!inventory.ok) return inventory;
        return ok(inventory.value.disks.map((disk) => ({ ...disk, ...judgeDisk(disk, inventory.value) })));
      },
    },
    apply: {
      apply: (request) => serveApply(gate, request),
      greet: (connection) => confirmByConnection(gate, connection),
      resume: (operation, decision) => resumeApply(gate, operation, decision),
    },
    ...(boot?.mode === "live" && options.isNode
      ? { install: createInstaller({ host, state, version, boot, readInventory: inventoryOf }) }
      : {}),
    otherBoard,
    upgrades,
    isInstalled: upgrades !== undefined,
    ...(isKeptEtc ? { backups } : {}),
    caChallenge: caChallenge(host),
    connections,
    volumes,
    disks: watches.arrays.disks,
    ...(isKeptEtc ? { diskAdditions: watches.arrays.additions } : {}),
    arrayStarts: watches.arrays.starts,
    halfMembers: watches.halfMembers,
    ...(isKeptEtc && stateProblem === undefined && otherBoard === undefined ? { standDown: watches.standDown } : {}),
    ...(isAdoptable ? { adopt: adoptThenRestart(gate, () => adopted.abort()) } : {}),
    ...(boot?.mode === "live"
      ? {}
      : {
          reset: createResetService({ host, paths, state, version, readInventory: inventoryOf }),
          restore: {
            ...gate,
            say,
            readInventory: inventoryOf,
            freeBytes: (path) => host.large.freeBytes(path),
            upload: newUpload(host),
          },
        }),
  };
  const { handle } = createApi(services);
  const created = await host.files.mkdir(paths.runDir, { mode: 0o755 });
  if (!created.ok) {
    say(formatError(created.error));
    return 1;
  }
  const listeners = await openDoors(
    options,
    {
      certificate: identity.value.certificate,
      privateKey: identity.value.privateKey,
      door: createDoor(state, host.clock, () => newCaOf(state)),
      handle,
      connections,
    },
    { wasReKeyed: isReKeyed(state) },
  );
  if (!listeners.ok) {
    say(formatError(listeners.error));
    return 1;
  }
  const { remote, local } = listeners.value;
  notify("READY=1");
  // Loading the library now spares the first caller the wait.
  setTimeout(loadX509, 0);
  if (stateProblem === undefined) {
    remindOfRecovery(host, state, volumes).catch((thrown: unknown) => say(String(thrown)));
  }
  // Callers that passed port 0 read the port from this line.
  say(`listening on port ${remote.port}, fingerprint ${identity.value.fingerprint}`);

  const watchdog = setInterval(() => {
    // The watchdog is fed even when the database is lost. A restart would not repair it and would take the API down.
    notify("WATCHDOG=1");
  }, WATCHDOG_MS);
  const conditions = {
    hasState: stateProblem === undefined,
    isNode: options.isNode,
    isOwnBoard: otherBoard === undefined,
  };
  const watching = watches.watch(conditions, stopSignal);
  if (conditions.isNode && conditions.hasState && boot !== undefined) {
    const others = { host, state, boot, inventory: inventoryOf, say, signal: shutdown.signal };
    reportOtherSystems(others).catch((thrown: unknown) => say(String(thrown)));
  }
  const signal = AbortSignal.any([io.signal, adopted.signal]);
  const isDisabled = await watchOwnDocument({ services, state, mode, findOwn, say, signal });
  clearInterval(watchdog);
  notify("STOPPING=1");
  shutdown.abort();
  await Promise.all([remote.close(), local.close(), watching, recovering]);
  state.close();
  return isDisabled ? EXIT_DISABLED : 0;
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
  const watchdog = setInterval(() => notify("WATCHDOG=1"), WATCHDOG_MS);
  await work.finally(() => clearInterval(watchdog));
}

/** Once this is true, the document can no longer claim the node. */
const isOwnerDecided = (state: State): boolean => state.claim.get() !== undefined || isReKeyed(state);

async function openEnrollmentIfClaimable(
  host: Host,
  paths: Paths,
  state: State,
  stateProblem: AppError | undefined,
  serverFingerprint: string,
): Promise<Enrolment | AppError | undefined> {
  const isClaimable =
    stateProblem === undefined &&
    !(await isResetting(host, paths)) &&
    state.claim.get() === undefined &&
    (state.baseline.get() === undefined || isReKeyed(state));
  if (!isClaimable) {
    await host.files.remove(paths.enrolment);
    return undefined;
  }
  const enrolment = await openEnrolment(host, paths.enrolment, serverFingerprint);
  return enrolment.ok ? enrolment.value : enrolment.error;
}

/**
 * Replaces secrets, add-on values, patches and Secret manifests with keyed fingerprints, which reveal nothing about the
 * values.
 */
function redactForReaders(text: string, key: string): string {
  const { raw } = parseDocument(text, { nowMs: 0 });
  const mark = (_path: string, value: unknown): string =>
    fingerprint(key, typeof value === "string" ? value : JSON.stringify(value));
  return stringify(redactPlain(raw, { isForReaders: true, mark }));
}
