/** Unmounts filesystems before a reset, and finds the mounts through which a reset would delete data. */
import { unmountWithRetry } from "../../disks/with-mount.ts";
import { describeK0sFailure } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepContext } from "../../lib/core/step.ts";
import type { DocumentMountUnit } from "./mounts.ts";
import { parseMountPoints, listMountPointsToUnmount, parseMountUnit } from "./mounts.ts";

const UNIT_DIRECTORY = "/etc/systemd/system";
/** The image itself mounts these directories (iso/initramfs), so they do not block a reset. Mounts below them do. */
const IMAGE_MOUNT_POINTS = ["/usr/libexec/k0s", "/usr/libexec/kubernetes"];
/**
 * `k0s reset` leaves these directories, so Corium empties them. Otherwise a different CNI would start with the old
 * files.
 */
export const LEFT_BY_K0S = [
  "/opt/cni/bin",
  "/etc/cni/net.d",
  ...IMAGE_MOUNT_POINTS,
  "/var/lib/kubelet",
  "/var/log/pods",
  "/var/log/containers",
];
const UNMOUNT_TIMEOUT_MS = 120_000;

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

export async function findMountsToUnmount(
  host: Host,
): Promise<Result<{ readonly points: readonly string[]; readonly units: readonly DocumentMountUnit[] }, AppError>> {
  const units = await readMountUnits(host);
  if (!units.ok) return units;
  const mounts = await host.files.readText("/proc/self/mounts");
  if (!mounts.ok) return mounts;
  return ok({ points: listMountPointsToUnmount(mounts.value, units.value), units: units.value });
}

export async function unmountAll({ host, report }: StepContext): Promise<Result<void, AppError>> {
  const before = await findMountsToUnmount(host);
  if (!before.ok) return before;
  const documentMountPoints = before.value.units.map(({ point }) => point);
  // Container mounts are unmounted first, and lazily. Once they are detached, nothing can be deleted through them.
  for (const point of before.value.points) {
    report(`unmounting ${point}`);
    const isOurs = documentMountPoints.includes(point);
    const result = isOurs
      ? await unmountWithRetry(host, point, UNMOUNT_TIMEOUT_MS)
      : await host.exec({ argv: ["umount", "--lazy", point], timeoutMs: UNMOUNT_TIMEOUT_MS });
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

/**
 * Refuses to delete through a mount, because neither k0s nor Corium may delete what is on a data disk or a file server.
 */
export async function checkResetPathsUnmounted(host: Host, { stateDir }: NodePaths): Promise<Result<void, AppError>> {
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
export async function findBlockingMounts(host: Host, stateDir: string): Promise<Result<readonly string[], AppError>> {
  const mounts = await host.files.readText("/proc/self/mounts");
  if (!mounts.ok) return mounts;
  const isEmptied = (point: string): boolean =>
    LEFT_BY_K0S.some(
      (directory) => point.startsWith(`${directory}/`) || (point === directory && !IMAGE_MOUNT_POINTS.includes(point)),
    );
  return ok(parseMountPoints(mounts.value).filter((point) => isEmptied(point) || point.startsWith(`${stateDir}/`)));
}
