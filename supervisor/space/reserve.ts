/**
 * Protects the datastore from a full disk in two ways.
 *
 * ext4 keeps some blocks for one user, by default root. Most pods run as root and the datastore does not, so the
 * blocks are assigned to the datastore's user. The system's daemons can still use them, through CAP_SYS_RESOURCE.
 *
 * So can a privileged pod, and XFS has no such blocks. For those cases a file holds space until the operator releases it.
 */
import type { FilesystemSpace } from "../../api/space.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { DATASTORE_DIRECTORIES, RESERVE_PATH } from "./model.ts";
import type { SpaceMount } from "./parse.ts";
import { hasSpaceToSpare } from "./plan.ts";
import { describeToolFailure } from "./usage.ts";

/** The assignment is a mount option, so it changes nothing on the disk and has to be repeated at each boot. */
export async function assignReservedBlocks(host: Host, mount: SpaceMount): Promise<Result<void, AppError>> {
  if (mount.type !== "ext4" || mount.reservedForUid !== 0) return ok(undefined);
  const stats = await Promise.all(DATASTORE_DIRECTORIES.map((path) => host.files.stat(path)));
  const uid = stats.map((stat) => (stat.ok ? (stat.value?.uid ?? 0) : 0)).find((each) => each !== 0);
  if (uid === undefined) return ok(undefined);
  const result = await host.exec({ argv: ["mount", "-o", `remount,resuid=${uid}`, mount.point] });
  if (result.exitCode === 0) return ok(undefined);
  return fail("mount", `failed to reserve blocks of ${mount.point} for the datastore: ${describeToolFailure(result)}`);
}

/** Creates the reserve, or completes it after a power loss, unless that would bring the filesystem near a warning. */
export async function fillReserve(host: Host, space: FilesystemSpace): Promise<Result<void, AppError>> {
  const { sizeBytes = 0, heldBytes = 0 } = space.reserve ?? {};
  if (heldBytes >= sizeBytes || !hasSpaceToSpare(space, sizeBytes - heldBytes)) return ok(undefined);
  // After a reset the directory must stay empty, or the next document could not mount a disk there.
  const keys = await host.files.stat(`${K0S_DATA_DIR}/pki`);
  if (!keys.ok || keys.value === null) return ok(undefined);
  const result = await host.exec({ argv: ["fallocate", "--length", String(sizeBytes), RESERVE_PATH] });
  if (result.exitCode === 0) return ok(undefined);
  return fail("tool-failed", `failed to create the datastore's reserve: ${describeToolFailure(result)}`);
}
