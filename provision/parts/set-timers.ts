/** Starts, restarts and stops systemd timers when their unit files change. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { FileChangeHooks, FileChangeContext } from "../../lib/core/change-hooks.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { listTimerUnits } from "../../render/timers.ts";

export const timerUnitChangeHooks: FileChangeHooks = {
  // Timers are disabled before their files are removed, because systemd cannot disable a unit without its file.
  async before(files, { host: { systemd } }) {
    for (const unit of listTimerUnits(files.filter(({ next }) => next === undefined))) {
      const stopped = await systemd.stop(unit);
      if (!stopped.ok && stopped.error.code !== "unit-not-found") return stopped;
      const disabled = await systemd.disable(unit);
      if (!disabled.ok && disabled.error.code !== "unit-not-found") return disabled;
    }
    return ok(undefined);
  },
  async after(files, context) {
    for (const unit of listTimerUnits(files.filter(({ next }) => next !== undefined))) {
      const started = await restartTimer(unit, context);
      if (started.ok) continue;
      // Fail only if the change can be rolled back. Neither a first boot nor an undo depends on a timer.
      if (context.reason === "apply" || context.reason === "re-render") return started;
      context.warn(`failed to start ${unit}, continuing without it: ${started.error.message}; check its schedule`);
    }
    return ok(undefined);
  },
  async isInEffect(files, { systemd }) {
    for (const unit of listTimerUnits(files)) {
      const status = await systemd.status(unit);
      if (!status.ok || status.value.unitFileState !== "enabled" || status.value.activeState !== "active") return false;
    }
    return true;
  },
};

/** A running timer keeps its old schedule until it is restarted. */
async function restartTimer(
  unit: string,
  { host: { systemd }, reason }: FileChangeContext,
): Promise<Result<void, AppError>> {
  const enabled = await systemd.enable(unit);
  if (!enabled.ok) return enabled;
  if (reason !== "re-render" && reason !== "recovery") return systemd.restart(unit);
  // Do not block at boot, because timers are ordered after units that are ordered after this process.
  const stopped = await systemd.stop(unit);
  return stopped.ok ? systemd.start(unit, { noBlock: true }) : stopped;
}
