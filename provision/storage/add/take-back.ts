/** Removes the storage of a failed addition from the node. Data that was written to its disks stays there. */
import type { Document } from "../../../config/document.ts";
import { mountPointsOf } from "../../../config/mount-points.ts";
import { howItEnded } from "../../../disks/probe.ts";
import { unmountExecutor } from "../../../disks/unmount.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { OwnedStorage } from "../../../lib/core/disk.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { StepContext } from "../../../lib/core/step.ts";
import { bootstrapKeyFile, cryptsetupUnit, mappingName, mappingPath, passphraseFile } from "../../../luks/argv.ts";
import { CRYPTTAB, withoutLines } from "../../../luks/render.ts";
import { arrayPath } from "../../../raid/argv.ts";
import { renderArrayConfig } from "../../../raid/render.ts";
import { unmountSteps } from "../mount-plan.ts";
import { readWritten } from "../run-steps.ts";

type AsyncResult = Promise<Result<void, AppError>>;

/**
 * Removes mounts, then volumes, then arrays. It is safe to run twice. `plannedRecords` are the ownership records that
 * the plan would have saved.
 */
export async function takeBack(
  added: Document,
  plannedRecords: readonly OwnedStorage[],
  context: StepContext,
): AsyncResult {
  const points = mountPointsOf(added);
  const written = (await readWritten(context.host)).filter(({ point }) => points.includes(point));
  const actions = [
    ...unmountSteps(written).map((step) => () => unmountExecutor.run(step, context)),
    ...plannedRecords.filter(({ kind }) => kind === "luks").map((volume) => () => closeVolume(volume, context)),
    ...plannedRecords.filter(({ kind }) => kind === "raid").map((array) => () => stopArray(array, context)),
  ];
  for (const action of actions) {
    const result = await action();
    if (!result.ok) return result;
  }
  return ok(undefined);
}

async function closeVolume({ name }: OwnedStorage, { host }: StepContext): AsyncResult {
  const mapping = await host.files.stat(mappingPath(name));
  if (!mapping.ok) return mapping;
  const closed = mapping.value === null ? ok(undefined) : await host.systemd.stop(cryptsetupUnit(name));
  if (!closed.ok) return closed;
  const crypttab = await host.files.readText(CRYPTTAB);
  if (!crypttab.ok && crypttab.error.code !== "ENOENT") return crypttab;
  if (crypttab.ok) {
    const rest = withoutLines(crypttab.value, [mappingName(name)]);
    const written = await (rest === ""
      ? host.files.remove(CRYPTTAB)
      : host.files.write(CRYPTTAB, rest, { mode: 0o644 }));
    if (!written.ok) return written;
  }
  for (const key of [passphraseFile(name), bootstrapKeyFile(name)]) {
    const removed = await host.files.remove(key);
    if (!removed.ok) return removed;
  }
  return host.systemd.daemonReload();
}

async function stopArray({ name, uuid, disks }: OwnedStorage, { host }: StepContext): AsyncResult {
  const removed = await host.files.remove(renderArrayConfig({ name, uuid, memberCount: disks.length }).path);
  if (!removed.ok) return removed;
  const device = await host.files.stat(arrayPath(uuid));
  if (!device.ok) return device;
  if (device.value === null) return ok(undefined);
  const stopped = await host.exec({ argv: ["mdadm", "--stop", arrayPath(uuid)], timeoutMs: 120_000 });
  return stopped.exitCode === 0
    ? ok(undefined)
    : fail("tool-failed", `array ${name} still runs: ${howItEnded(stopped)}`);
}
