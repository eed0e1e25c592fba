/** Executes the steps of a reset. Every check inspects the machine, so any step can be restarted at any moment. */
import { syncDeviceArgv, wipefsArgv } from "../../disks/argv.ts";
import { probeDiskSignatures } from "../../disks/probe.ts";
import { diskExecutors } from "../../disks/run-steps.ts";
import { unmountWithRetry } from "../../disks/with-mount.ts";
import { callK0s } from "../../k0s/call.ts";
import { k0sArgvForDisplay, k0sUnitFilePath } from "../../k0s/paths.ts";
import {
  describeK0sFailure,
  isUnitActiveOrStarting,
  killUnitProcesses,
  k0sServiceName,
} from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import { type Paths, UPGRADE_BUNDLE_DIRECTORY, PENDING_IMAGES_DIRECTORY } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../../lib/core/step.ts";
import { luksCloseArgv, luksMappingName } from "../../luks/argv.ts";
import { isLuksVolumeOpen } from "../../luks/volumes.ts";
import { LINK_FILE_PREFIX, NETWORKD_DIRECTORY } from "../network/render.ts";
import type { ResetEraseStep, ResetDependencies, ResetScrubStep } from "./model.ts";
import type { DocumentMountUnit } from "./mounts.ts";
import { K0S_MOUNT_DIRECTORIES, parseMountPoints, listMountPointsToUnmount, parseMountUnit } from "./mounts.ts";
import { overlayNameOfNetdevPath } from "../../wireguard/render.ts";

const UNITS = ["k0scontroller", "k0sworker"] as const;
const UNIT_DIRECTORY = "/etc/systemd/system";
const PODS_UNIT = "corium-pods.service";
/**
 * This unit is stopped on a node that is not in service yet, because it could otherwise start bootstrapping in the
 * middle of the reset.
 */
const BOOTSTRAP_UNIT = "corium-bootstrap.service";
/**
 * This unit is stopped because a trim keeps its filesystem busy, and its results would be written into the erased
 * state.
 */
const DISK_HEALTH_UNIT = "corium-disk-care.service";
/** These units may wait for hours, and would then write into the erased state. */
const WAITING_UNITS = [
  "corium-backup.service",
  "corium-upgrade.service",
  "corium-upgrade-finish.service",
  "corium-upgrade-grant.service",
];
const STOPPED_FIRST = [BOOTSTRAP_UNIT, DISK_HEALTH_UNIT, ...WAITING_UNITS, ...UNITS.map(k0sServiceName)];
/**
 * `k0s reset` leaves these directories, so Corium empties them. Otherwise a different CNI would start with the old
 * files.
 */
const LEFT_BY_K0S = [
  "/opt/cni/bin",
  "/etc/cni/net.d",
  "/usr/libexec/k0s",
  "/var/lib/kubelet",
  "/var/log/pods",
  "/var/log/containers",
];
/** The image itself mounts this directory (iso/initramfs), so it does not block a reset. Mounts below it do. */
const IMAGE_MOUNT_POINT = "/usr/libexec/k0s";
const TOOL_TIMEOUT_MS = 120_000;

export function createResetEraseExecutors(paths: Paths, ports: ResetDependencies): StepExecutorsByKind<ResetEraseStep> {
  // The unmount runs once in every process, even if nothing is mounted, because at boot a mount may still be waiting
  // for its disk.
  let hasUnmounted = false;
  return {
    "disk:wipe": diskExecutors["disk:wipe"],
    "reset:stop": {
      argv: () => [...STOPPED_FIRST, PODS_UNIT].map((unit) => ["systemctl", "stop", unit]),
      check: async (_, { host }) => isStopped(host),
      run: async (_, { host }) => stopUnits(host),
    },
    "reset:unmount": {
      argv: () => [],
      check: async (_, { host }) => {
        const found = await findMountsToUnmount(host);
        return found.ok ? ok(hasUnmounted && found.value.points.length === 0 ? "done" : "todo") : found;
      },
      run: async (_, context) => {
        const unmounted = await unmountAll(context);
        hasUnmounted = unmounted.ok;
        return unmounted;
      },
    },
    "reset:k0s": {
      argv: () => (ports.isClone ? [] : [k0sArgvForDisplay("reset")]),
      check: async (_, { host }) => isK0sGone(host, paths),
      run: (_, context) => removeK0s(context, paths, ports),
    },
    "reset:scrub": {
      argv: ({ path, volume }) => scrubArgv(path, volume !== undefined),
      check: async (step, { host }) => isScrubbed(host, step),
      run: async (step, { host }) => scrub(host, step),
    },
    "reset:files": {
      argv: () => [],
      check: async (_, { host }) => {
        const files = await filesToRemove(host, paths, ports);
        return files.ok ? ok(files.value.length === 0 ? "done" : "todo") : files;
      },
      run: (_, context) => removeFiles(context, paths, ports),
    },
    "reset:state": {
      argv: () => [],
      check: async (_, { host }) => {
        const marker = await host.files.stat(paths.marker);
        return marker.ok ? ok(ports.isErased() && marker.value === null ? "done" : "todo") : marker;
      },
      run: async (_, { host }) => {
        // Sync /var first, because it is another partition and files that k0s reset deleted must not reappear on an
        // unclaimed node.
        const synced = await host.exec({ argv: ["sync", "--file-system", "/var"], timeoutMs: TOOL_TIMEOUT_MS });
        if (synced.exitCode !== 0)
          return fail("sync", `failed to sync the deletions to disk: ${describeK0sFailure(synced)}`);
        const erased = ports.isErased() ? ok(undefined) : ports.erase();
        // The marker is removed last. While it exists with a missing or erased database, nobody can access the node.
        return erased.ok ? host.files.remove(paths.marker) : erased;
      },
    },
  };
}

async function isStopped(host: Host): Promise<Result<StepState, AppError>> {
  for (const unit of [...STOPPED_FIRST, PODS_UNIT]) {
    const status = await host.systemd.status(unit);
    if (!status.ok) return status;
    if (isUnitActiveOrStarting(status.value)) return ok("todo");
  }
  return ok("done");
}

/**
 * Kills what is left of each unit, because k0s leaves pods and their shims running when it stops (KillMode=process),
 * and they keep mounts busy.
 */
async function stopUnits(host: Host): Promise<Result<void, AppError>> {
  for (const unit of STOPPED_FIRST) {
    const status = await host.systemd.status(unit);
    if (!status.ok) return status;
    if (status.value.loadState === "not-found") continue;
    const stopped = await host.systemd.stop(unit);
    if (!stopped.ok) return stopped;
    await killUnitProcesses(host, unit);
  }
  const pods = await host.systemd.status(PODS_UNIT);
  if (!pods.ok) return pods;
  return isUnitActiveOrStarting(pods.value) ? host.systemd.stop(PODS_UNIT) : ok(undefined);
}

/** Reads the mount units that the document created. */
export async function readMountUnits(host: Host): Promise<Result<readonly DocumentMountUnit[], AppError>> {
  const names = await host.files.list(UNIT_DIRECTORY);
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : names;
  const units: DocumentMountUnit[] = [];
  for (const name of names.value.filter((each) => each.endsWith(".mount"))) {
    const text = await host.files.readText(`${UNIT_DIRECTORY}/${name}`);
    if (!text.ok) return text;
    const unit = parseMountUnit(name, text.value);
    if (unit !== undefined) units.push(unit);
  }
  return ok(units);
}

async function findMountsToUnmount(
  host: Host,
): Promise<Result<{ readonly points: readonly string[]; readonly units: readonly DocumentMountUnit[] }, AppError>> {
  const units = await readMountUnits(host);
  if (!units.ok) return units;
  const mounts = await host.files.readText("/proc/self/mounts");
  if (!mounts.ok) return mounts;
  return ok({ points: listMountPointsToUnmount(mounts.value, units.value), units: units.value });
}

async function unmountAll({ host, report }: StepContext): Promise<Result<void, AppError>> {
  const before = await findMountsToUnmount(host);
  if (!before.ok) return before;
  const documentMountPoints = before.value.units.map(({ point }) => point);
  // Container mounts are unmounted first, and lazily. Once they are detached, nothing can be deleted through them.
  for (const point of before.value.points) {
    report(`unmounting ${point}`);
    const isOurs = documentMountPoints.includes(point);
    const result = isOurs
      ? await unmountWithRetry(host, point, TOOL_TIMEOUT_MS)
      : await host.exec({ argv: ["umount", "--lazy", point], timeoutMs: TOOL_TIMEOUT_MS });
    if (result.exitCode !== 0 && isOurs)
      return fail("mounted", `failed to unmount ${point}: ${describeK0sFailure(result)}`, {
        hint: "the filesystem is still in use; a reboot releases it",
      });
  }
  // Also stop mount units that are still pending, because a disk may appear late at boot.
  for (const { unit } of before.value.units) {
    const stopped = await host.systemd.stop(unit);
    if (!stopped.ok && stopped.error.code !== "unit-not-found") return stopped;
  }
  const after = await findMountsToUnmount(host);
  if (!after.ok) return after;
  const [remaining] = after.value.points;
  return remaining === undefined ? ok(undefined) : fail("mounted", `${remaining} is still mounted`);
}

async function isK0sGone(host: Host, paths: Paths): Promise<Result<StepState, AppError>> {
  for (const directory of [...K0S_MOUNT_DIRECTORIES, ...LEFT_BY_K0S]) {
    const names = await listDirectory(host, directory);
    if (!names.ok) return names;
    if (names.value.length > 0) return ok("todo");
  }
  for (const unit of UNITS)
    for (const path of [k0sUnitFilePath(unit), persistentCopyPath(k0sUnitFilePath(unit), paths)]) {
      const found = await host.files.stat(path, { noFollow: true });
      if (!found.ok) return found;
      if (found.value !== null) return ok("todo");
    }
  return ok("done");
}

const persistentCopyPath = (path: string, paths: Paths): string => `${paths.keptEtc}${path.slice("/etc".length)}`;

async function listDirectory(host: Host, directory: string): Promise<Result<readonly string[], AppError>> {
  const names = await host.files.list(directory);
  return names.ok || names.error.code !== "ENOENT" ? names : ok([]);
}

/**
 * Refuses to delete through a mount, because neither k0s nor Corium may delete what is on a data disk or a file server.
 */
async function checkNothingMounted(host: Host, { stateDir }: Paths): Promise<Result<void, AppError>> {
  const known = await findMountsToUnmount(host);
  if (!known.ok) return known;
  const others = await findBlockingMounts(host, stateDir);
  if (!others.ok) return others;
  const [found] = [...known.value.points, ...others.value];
  if (found === undefined) return ok(undefined);
  return fail("mounted", `${found} is still mounted, and removing k0s would delete the data on it`, {
    hint: "nothing on that mount was deleted; unmount it, or reboot the machine",
  });
}

/**
 * Finds mounts inside the directories to delete that neither k0s nor the document created, such as a backup destination
 * below the state directory.
 */
async function findBlockingMounts(host: Host, stateDir: string): Promise<Result<readonly string[], AppError>> {
  const mounts = await host.files.readText("/proc/self/mounts");
  if (!mounts.ok) return mounts;
  const isEmptied = (point: string): boolean =>
    LEFT_BY_K0S.some(
      (directory) => point.startsWith(`${directory}/`) || (point === directory && point !== IMAGE_MOUNT_POINT),
    );
  return ok(parseMountPoints(mounts.value).filter((point) => isEmptied(point) || point.startsWith(`${stateDir}/`)));
}

async function removeK0s(
  { host, report }: StepContext,
  paths: Paths,
  ports: ResetDependencies,
): Promise<Result<void, AppError>> {
  const mountCheck = await checkNothingMounted(host, paths);
  if (!mountCheck.ok) return mountCheck;
  if (!ports.isClone) report("waiting for k0s reset");
  // A clone skips `k0s reset`, which tears pods down through their CNI plugin and could release the original's
  // addresses in the cluster.
  const result = ports.isClone ? undefined : await callK0s(host, ["reset"], { timeoutMs: 10 * 60_000 });
  if (result !== undefined && result.exitCode !== 0) {
    const reason = describeK0sFailure(result);
    if (/still running/.test(reason)) return fail("k0s-running", `k0s reset: ${reason}`);
    // A failed run has deleted what a retry would need, so the directories that it would have deleted are removed
    // directly.
    ports.warn(`k0s reset failed, so its directories are deleted directly: ${reason}`);
    const recheck = await checkNothingMounted(host, paths);
    if (!recheck.ok) return recheck;
  }
  for (const directory of [...K0S_MOUNT_DIRECTORIES, ...LEFT_BY_K0S]) {
    const emptied = await emptyDirectory(host, directory);
    if (!emptied.ok) return emptied;
  }
  for (const unit of UNITS) {
    const removed = await host.files.remove(k0sUnitFilePath(unit));
    if (!removed.ok) return removed;
    // `k0s reset` removes only the live unit file. The persistent copy would bring it back at the next boot.
    const copyRemoved = await host.files.remove(persistentCopyPath(k0sUnitFilePath(unit), paths));
    if (!copyRemoved.ok) return copyRemoved;
  }
  return ok(undefined);
}

const scrubArgv = (path: string, isVolume: boolean): readonly (readonly string[])[] => [
  ...(isVolume ? [["cryptsetup", "-q", "erase", path]] : []),
  wipefsArgv(path),
  syncDeviceArgv(path),
];

/** An array that is not running, or a volume that is not present, exposes no data and counts as scrubbed. */
async function isScrubbed(host: Host, { path }: ResetScrubStep): Promise<Result<StepState, AppError>> {
  const device = await host.files.stat(path);
  if (!device.ok) return device;
  if (device.value === null) return ok("done");
  const found = await probeDiskSignatures(host, path);
  return found.ok ? ok(found.value.length === 0 ? "done" : "todo") : found;
}

async function scrub(host: Host, { path, volume }: ResetScrubStep): Promise<Result<void, AppError>> {
  if (volume !== undefined && (await isLuksVolumeOpen(host, volume))) {
    const closed = await host.exec({ argv: luksCloseArgv(luksMappingName(volume.name)), timeoutMs: TOOL_TIMEOUT_MS });
    if (closed.exitCode !== 0)
      return fail("volume-busy", `failed to close volume ${volume.name}: ${describeK0sFailure(closed)}`, {
        hint: "the volume is still in use; a reboot releases it",
      });
  }
  for (const argv of scrubArgv(path, volume !== undefined)) {
    const result = await host.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS });
    if (result.exitCode !== 0) return fail("scrub", `${argv[0]} on ${path} failed: ${describeK0sFailure(result)}`);
  }
  return ok(undefined);
}

/** Removes a directory's contents but not the directory, because the image mounts some of these directories. */
async function emptyDirectory(host: Host, directory: string): Promise<Result<void, AppError>> {
  const names = await listDirectory(host, directory);
  if (!names.ok) return names;
  for (const name of names.value) {
    const removed = await host.files.remove(`${directory}/${name}`, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/**
 * Lists the files to remove. The state partition keeps the records (erased by the next step), this reset's own files
 * and the machine's identity.
 */
async function filesToRemove(
  host: Host,
  paths: Paths,
  { isClone }: ResetDependencies,
): Promise<Result<readonly string[], AppError>> {
  const keptPaths = [
    ...["", "-wal", "-shm", "-journal"].map((suffix) => `${paths.database}${suffix}`),
    paths.marker,
    paths.resetIntent,
    paths.resetErasing,
    paths.keptEtc,
    // This running program was unpacked there. The directory is emptied at every boot.
    paths.tmpDir,
    `${paths.stateDir}/lost+found`,
  ];
  const state = await listDirectory(host, paths.stateDir);
  if (!state.ok) return state;
  const links = await listDirectory(host, persistentCopyPath(NETWORKD_DIRECTORY, paths));
  if (!links.ok) return links;
  // The link files are kept so that the machine stays reachable and can be claimed again. A clone drops them, because
  // they are the original's.
  const linkFiles = links.value
    .filter((name) => name.startsWith(LINK_FILE_PREFIX))
    .map((name) => `${NETWORKD_DIRECTORY}/${name}`);
  const kept = isClone ? [] : ["/etc/machine-id", ...linkFiles].map((path) => persistentCopyPath(path, paths));
  const etc = await listAllExcept(host, paths.keptEtc, kept);
  if (!etc.ok) return etc;
  const bundles = await listDirectory(host, UPGRADE_BUNDLE_DIRECTORY);
  if (!bundles.ok) return bundles;
  const images = await listDirectory(host, PENDING_IMAGES_DIRECTORY);
  if (!images.ok) return images;
  // The order matters: the machine-id and overlay must be gone before the hardware record, which keeps a clone from
  // starting.
  return ok([
    ...bundles.value.map((name) => `${UPGRADE_BUNDLE_DIRECTORY}/${name}`),
    ...images.value.map((name) => `${PENDING_IMAGES_DIRECTORY}/${name}`),
    ...etc.value,
    ...state.value.map((name) => `${paths.stateDir}/${name}`).filter((path) => !keptPaths.includes(path)),
  ]);
}

/** Lists the paths to remove so that only `kept` remains in a directory. */
async function listAllExcept(
  host: Host,
  directory: string,
  kept: readonly string[],
): Promise<Result<readonly string[], AppError>> {
  const names = await listDirectory(host, directory);
  if (!names.ok) return names;
  const found: string[] = [];
  for (const path of names.value.map((name) => `${directory}/${name}`).filter((each) => !kept.includes(each))) {
    const below = kept.some((each) => each.startsWith(`${path}/`)) ? await listAllExcept(host, path, kept) : ok([path]);
    if (!below.ok) return below;
    found.push(...below.value);
  }
  return ok(found);
}

const API_UNIT = "corium-apid.service";
/** This delay lets clients that follow the operation receive its last message before the API stops. */
const FINAL_MESSAGE_DELAY_MS = 2_000;

/**
 * Removes the node's files. Only the persistent copy of /etc is cleaned, because the live one is discarded at reboot
 * and also shows the image's own files. The API is stopped first, because it would write some of the files again.
 */
async function removeFiles(
  { host, report }: StepContext,
  paths: Paths,
  ports: ResetDependencies,
): Promise<Result<void, AppError>> {
  const mounted = await findBlockingMounts(host, paths.stateDir);
  if (!mounted.ok) return mounted;
  const [found] = mounted.value;
  if (found !== undefined) {
    return fail("mounted", `${found} is still mounted, and erasing the node's records would delete the data on it`, {
      hint: "unmount it, or reboot the machine",
    });
  }
  report("stopping the API; the node will reboot unclaimed and show a new claim code");
  await host.clock.sleep(FINAL_MESSAGE_DELAY_MS);
  const stopped = await host.systemd.stop(API_UNIT);
  if (!stopped.ok && stopped.error.code !== "unit-not-found") return stopped;
  const networks = await listDirectory(host, `${paths.keptEtc}/systemd/network`);
  for (const name of networks.ok ? networks.value : []) {
    const overlay = overlayNameOfNetdevPath(name);
    // Deleting the interface also drops its keys. networkctl fails if the interface does not exist, which is ignored.
    if (overlay !== undefined) await host.exec({ argv: ["networkctl", "delete", overlay], timeoutMs: 20_000 });
  }
  const files = await filesToRemove(host, paths, ports);
  if (!files.ok) return files;
  for (const path of files.value) {
    const removed = await host.files.remove(path, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}
