/** Removes a mount that an earlier document created. */
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { StepContext, StepExecutor } from "../lib/core/step.ts";
import { readMountedFilesystems } from "./read-inventory.ts";
import type { DiskUnmountStep } from "./model.ts";
import { removeArrayMapping } from "../lib/block/array-mapping.ts";

export const unmountExecutor: StepExecutor<DiskUnmountStep> = {
  argv: ({ unit, point }) => [
    ["systemctl", "stop", unit],
    ["chattr", "-i", point],
  ],
  check: async ({ point, unitPath }, { host }) => {
    if (await isMounted(host, point)) return ok("todo");
    const unit = await host.files.stat(unitPath);
    return unit.ok ? ok(unit.value === null ? "done" : "todo") : unit;
  },
  run: (step, context) => unmount(step, context),
};

/** A mount that cannot be ruled out counts as present, so that its unit is not removed from under it. */
async function isMounted(host: Host, point: string): Promise<boolean> {
  const mounts = await readMountedFilesystems(host);
  return !mounts.ok || mounts.value.some((mount) => mount.point === point);
}

async function unmount(
  { unit, point, uuid, files, unitPath }: DiskUnmountStep,
  { host, report }: StepContext,
): Promise<Result<void, AppError>> {
  if (await isMounted(host, point)) {
    report(`unmounting ${point}`);
    const stopped = await host.systemd.stop(unit);
    if (!stopped.ok || (await isMounted(host, point)))
      return fail("mount-busy", `failed to unmount ${point}`, {
        ...(stopped.ok ? {} : { cause: stopped.error }),
        hint: "the filesystem is still in use; reboot the machine, and setup continues automatically",
      });
  }
  const unmapped = await removeArrayMapping(host, `/dev/disk/by-uuid/${uuid}`);
  if (!unmapped.ok) return unmapped;
  // Nothing will be mounted here again, so the directory no longer needs to be immutable.
  await host.exec({ argv: ["chattr", "-i", point] });
  // Remove the unit last, because after a power loss it is how the remaining files are found.
  for (const path of [...files, unitPath]) {
    const removed = await host.files.remove(path);
    if (!removed.ok) return removed;
  }
  return host.systemd.daemonReload();
}
