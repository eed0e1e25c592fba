/** Takes the storage of an addition that failed out of the node again. What was written to its disks stays there. */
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

type Done = Promise<Result<void, AppError>>;

/** From the top down: mounts, volumes, arrays. It bears being run twice. `made`: what the plan would have recorded. */
export async function takeBack(added: Document, made: readonly OwnedStorage[], context: StepContext): Done {
  const points = mountPointsOf(added);
  const written = (await readWritten(context.host)).filter(({ point }) => points.includes(point));
  const works = [
    ...unmountSteps(written).map((step) => () => unmountExecutor.run(step, context)),
    ...made.filter(({ kind }) => kind === "luks").map((volume) => () => closeVolume(volume, context)),
    ...made.filter(({ kind }) => kind === "raid").map((array) => () => stopArray(array, context)),
  ];
  for (const work of works) {
    const done = await work();
    if (!done.ok) return done;
  }
  return ok(undefined);
}

async function closeVolume({ name }: OwnedStorage, { host }: StepContext): Done {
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

async function stopArray({ name, uuid, disks }: OwnedStorage, { host }: StepContext): Done {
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
