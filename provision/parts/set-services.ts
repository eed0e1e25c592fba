/**
 * Hooks for the image's services that read a rendered file. At boot, a service that needs its file starts by itself if
 * the file exists.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ChangedFile, FileChangeHooks, FileChangeContext } from "../../lib/core/change-hooks.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { JOURNALD_CONFIG_FILE, listNonCommentLines } from "../../render/host-files.ts";

export const SSH_UNIT = "corium-ssh.service";
export const LOG_UPLOAD_UNIT = "corium-log-upload.service";
export const UPS_UNIT = "corium-ups.service";
export const LVM_UNIT = "corium-lvm.service";

/** Stopping the unit deactivates nothing, because pods may be using the volumes. */
export const lvmGroupChangeHooks: FileChangeHooks = {
  after: async ([file], context) =>
    file === undefined ? ok(undefined) : syncUnitWithFile(LVM_UNIT, file, true, context),
};

export const upsConfigChangeHooks: FileChangeHooks = {
  after: async ([file], context) =>
    file === undefined ? ok(undefined) : syncUnitWithFile(UPS_UNIT, file, true, context),
};

export const logConfigChangeHooks: FileChangeHooks = {
  async after(files, context) {
    for (const file of files) {
      const result =
        file.path === JOURNALD_CONFIG_FILE
          ? warnUnlessApply(await context.host.systemd.restart("systemd-journald.service"), context)
          : await syncUnitWithFile(LOG_UPLOAD_UNIT, file, true, context);
      if (!result.ok) return result;
    }
    return ok(undefined);
  },
};

export const sshConfigChangeHooks: FileChangeHooks = {
  async after([file], context) {
    if (file === undefined) return ok(undefined);
    // sshd rereads the keys at every login. Stopping it ends all sessions, including those of a removed key.
    const isKeyRemoved = keysOf(file.old).some((key) => !keysOf(file.next).includes(key));
    return syncUnitWithFile(SSH_UNIT, file, isKeyRemoved || context.reason === "recovery", context);
  },
};

/** Returns the SSH keys without their comments. */
const keysOf = (content: string | undefined): readonly string[] =>
  listNonCommentLines(content).map((line) => line.split(" ", 2).join(" "));

/** Starts the unit if its file exists and stops it otherwise. */
async function syncUnitWithFile(
  unit: string,
  { next }: ChangedFile,
  mustStop: boolean,
  context: FileChangeContext,
): Promise<Result<void, AppError>> {
  const { systemd } = context.host;
  const stopped = mustStop || next === undefined ? await systemd.stop(unit) : ok(undefined);
  if (!stopped.ok || next === undefined) return warnUnlessApply(stopped, context);
  // Do not block at boot, because these units are ordered after this process.
  const noBlock = context.reason === "recovery" || context.reason === "re-render";
  return warnUnlessApply(await systemd.start(unit, { noBlock }), context);
}

/**
 * Turns a failure into a warning except during an apply, because neither a first boot nor an undo depends on these
 * services.
 */
function warnUnlessApply(result: Result<void, AppError>, { reason, warn }: FileChangeContext): Result<void, AppError> {
  if (result.ok || reason === "apply") return result;
  warn(result.error.message);
  return ok(undefined);
}
