/** Services of the image that read a rendered file. At boot those that need theirs start by themselves where it is there. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ChangedFile, Notice, NoticeContext } from "../../lib/core/notice.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { JOURNAL_FILE, linesOf } from "./host-files.ts";

export const SSH_UNIT = "corium-ssh.service";
export const UPLOAD_UNIT = "corium-log-upload.service";

export const logsNotice: Notice = {
  async after(files, context) {
    for (const file of files) {
      const told =
        file.path === JOURNAL_FILE
          ? tolerate(await context.host.systemd.restart("systemd-journald.service"), context)
          : await follow(UPLOAD_UNIT, file, true, context);
      if (!told.ok) return told;
    }
    return ok(undefined);
  },
};

export const sshNotice: Notice = {
  async after([file], context) {
    if (file === undefined) return ok(undefined);
    // sshd reads the keys at each login. Stopping it ends all sessions, and so those of a key that is gone.
    const isKeyGone = keysOf(file.old).some((key) => !keysOf(file.next).includes(key));
    return follow(SSH_UNIT, file, isKeyGone || context.reason === "recovery", context);
  },
};

/** Without their comments. */
const keysOf = (content: string | undefined): readonly string[] =>
  linesOf(content).map((line) => line.split(" ", 2).join(" "));

/** Afterwards the unit runs if its file is there. */
async function follow(
  unit: string,
  { next }: ChangedFile,
  mustStop: boolean,
  context: NoticeContext,
): Promise<Result<void, AppError>> {
  const { systemd } = context.host;
  const stopped = mustStop || next === undefined ? await systemd.stop(unit) : ok(undefined);
  if (!stopped.ok || next === undefined) return tolerate(stopped, context);
  // At boot these units come after this program.
  const noBlock = context.reason === "recovery" || context.reason === "re-render";
  return tolerate(await systemd.start(unit, { noBlock }), context);
}

/** Only an apply fails: none of these is a condition for being a node, nor for an undo. */
function tolerate(result: Result<void, AppError>, { reason, warn }: NoticeContext): Result<void, AppError> {
  if (result.ok || reason === "apply") return result;
  warn(result.error.message);
  return ok(undefined);
}
