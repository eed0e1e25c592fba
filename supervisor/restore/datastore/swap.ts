/**
 * Swaps k0s's data for a backup's so that a power loss loses neither (docs/adr/0603-restore.md). The old data is set
 * aside by renames, and the name of the directory that holds it shows the progress:
 *
 * - restore-moving: holds part of the old data, and the rest is still in place.
 * - restore-old: holds all of the old data, so anything in place is from the backup.
 * - restore-spent: the restored cluster is up, and the old data only awaits deletion.
 *
 * While the data in place may be incomplete, a marker file keeps k0s from starting, even across reboots.
 */
import { callK0s } from "../../../k0s/call.ts";
import { K0S_DATA, RESTORE_STAGING } from "../../../k0s/paths.ts";
import { failureOf, isUp, killUnit, service } from "../../../k0s/service/control.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type ByteStream, streamFailure } from "../../../lib/core/byte-stream.ts";
import type { Paths } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { inTurn } from "./in-turn.ts";
import { REPLACED } from "../../../provision/first-boot/restore-plan.ts";
import { restoreHoldPath } from "../../node/k0s-hold.ts";

export const UNIT = "k0scontroller";

const MOVING = `${K0S_DATA}/restore-moving`;
const OLD = `${K0S_DATA}/restore-old`;
const SPENT = `${K0S_DATA}/restore-spent`;
const PRIVATE = { mode: 0o700 } as const;
/** k0s checks and rebuilds the whole datastore, on a disk that may be slow. */
const RESTORE_TIMEOUT_MS = 15 * 60_000;

export interface Swap {
  readonly host: Host;
  readonly paths: Pick<Paths, "stateDir" | "runDir">;
}

type StepResult = Promise<Result<void, AppError>>;

/** This directory is in RAM because it holds the key of the backup staged for a first boot. */
export const workFolder = ({ runDir }: Swap["paths"]): string => `${runDir}/restore`;

async function exists({ files }: Host, path: string): Promise<Result<boolean, AppError>> {
  const found = await files.stat(path, { noFollow: true });
  return found.ok ? ok(found.value !== null) : found;
}

/** Runs `work` only if `path` exists. */
async function ifExists(host: Host, path: string, work: () => StepResult): StepResult {
  const found = await exists(host, path);
  if (!found.ok) return found;
  return found.value ? work() : ok(undefined);
}

export const move = (host: Host, from: string, to: string): StepResult =>
  ifExists(host, from, () => host.files.rename(from, to));
const setAsidePath = (path: string): string => `${MOVING}${path.slice(K0S_DATA.length)}`;
const removeIfExists = (host: Host, path: string): StepResult =>
  ifExists(host, path, () => host.files.remove(path, { recursive: true }));
const releaseK0sHold = ({ host, paths }: Swap): StepResult => host.files.remove(restoreHoldPath(paths));

export const isHeld = ({ host, paths }: Swap): Promise<Result<boolean, AppError>> =>
  exists(host, restoreHoldPath(paths));

/** Returns true after `commitDatastoreSwap` and until `deleteOldDatastore` has finished. */
export const isCommitted = ({ host }: Swap): Promise<Result<boolean, AppError>> => exists(host, SPENT);

/** Stops k0s and keeps it from starting until its data is complete again. */
async function holdAndStopK0s({ host, paths }: Swap): StepResult {
  const held = await host.files.write(restoreHoldPath(paths), "", { mode: 0o644 });
  return held.ok ? stop(host) : held;
}

/** Stops the k0s controller unit. None of its processes is running when this returns. */
export async function stop(host: Host): StepResult {
  const before = await host.systemd.status(service(UNIT));
  if (!before.ok || before.value.loadState === "not-found") return before.ok ? ok(undefined) : before;
  const stopped = await host.systemd.stop(service(UNIT));
  if (!stopped.ok) return stopped;
  // If k0s had to be killed, etcd keeps running with the old files open, so kill the whole unit.
  await killUnit(host, service(UNIT));
  const after = await host.systemd.status(service(UNIT));
  if (!after.ok) return after;
  return isUp(after.value) ? fail("not-stopped", `${UNIT} was told to stop and still runs`) : ok(undefined);
}

/**
 * Starts the k0s controller without waiting for it, because at boot k0s is ordered after the daemon that calls this.
 */
export async function start({ systemd }: Host): StepResult {
  await systemd.resetFailed(service(UNIT));
  return systemd.start(service(UNIT), { noBlock: true });
}

const moveBack = ({ host }: Swap): StepResult =>
  inTurn([
    () =>
      ifExists(host, OLD, () =>
        inTurn([...REPLACED.map((path) => () => removeIfExists(host, path)), () => host.files.rename(OLD, MOVING)]),
      ),
    ...REPLACED.map((path) => () => move(host, setAsidePath(path), path)),
    () => removeIfExists(host, MOVING),
  ]);

/**
 * Stops k0s and moves its data to a directory that k0s does not use. Anything left by an earlier restore is resolved
 * first.
 */
export async function setAside(ports: Swap): StepResult {
  const { host } = ports;
  const wasHeld = await isHeld(ports);
  if (!wasHeld.ok) return wasHeld;
  return inTurn([
    // If there was no hold, k0s has been running on the data in place, so any older data is obsolete.
    () => (wasHeld.value ? ok(undefined) : commit(ports)),
    () => discard(ports),
    () => holdAndStopK0s(ports),
    () => moveBack(ports),
    // Before a first boot the directory may not exist. It must be world-readable because some k0s components do not run
    // as root.
    () => host.files.mkdir(K0S_DATA, { mode: 0o755 }),
    () => host.files.mkdir(MOVING, PRIVATE),
    ...REPLACED.map((path) => () => move(host, path, setAsidePath(path))),
    () => host.files.rename(MOVING, OLD),
  ]);
}

/**
 * Restores the archive from `buildK0sRestoreArchive` and releases the hold, so k0s can be started afterwards. Call
 * `setOldDatastoreAside` first.
 */
export async function unpack(ports: Swap, archive: ByteStream): StepResult {
  const { host } = ports;
  // Capture the stream's own error, because k0s would report it only as a truncated archive.
  let failure: Awaited<StepResult> | undefined;
  async function* stdin(): ByteStream {
    try {
      yield* archive;
    } catch (thrown) {
      failure = streamFailure(thrown);
    }
  }
  const restored = await inTurn([
    () => removeIfExists(host, RESTORE_STAGING),
    () => host.files.mkdir(RESTORE_STAGING, PRIVATE),
    async () => {
      // k0s unpacks the datastore and the keys into its temporary directory, and leaves them there if it fails.
      const env = { TMPDIR: RESTORE_STAGING };
      const args = ["restore", "-", "--config-out", `${RESTORE_STAGING}/k0s.yaml`];
      const result = await callK0s(host, args, { stdin: stdin(), env, timeoutMs: RESTORE_TIMEOUT_MS });
      return (
        failure ?? (result.exitCode === 0 ? ok(undefined) : fail("k0s-restore", `k0s restore: ${failureOf(result)}`))
      );
    },
  ]);
  const erased = await removeIfExists(host, RESTORE_STAGING);
  return inTurn([() => restored, () => erased, () => sync(host), () => releaseK0sHold(ports)]);
}

async function sync(host: Host): StepResult {
  const result = await host.exec({ argv: ["sync", "--file-system", K0S_DATA], timeoutMs: RESTORE_TIMEOUT_MS });
  return result.exitCode === 0 ? ok(undefined) : fail("sync", `the data can't be made durable: ${failureOf(result)}`);
}

/** Makes the restore final with a single rename. After this the old data cannot be rolled back to. */
export const commit = ({ host }: Swap): StepResult => move(host, OLD, SPENT);

/** Deletes the data from before the restore. Call `commitDatastoreSwap` first. */
export const discard = ({ host }: Swap): StepResult => removeIfExists(host, SPENT);

/** Puts the old data back from any point before the commit. k0s is left stopped but free to start. */
export const putBack = (ports: Swap): StepResult =>
  inTurn([
    () => holdAndStopK0s(ports),
    () => moveBack(ports),
    () => removeIfExists(ports.host, RESTORE_STAGING),
    () => releaseK0sHold(ports),
  ]);
