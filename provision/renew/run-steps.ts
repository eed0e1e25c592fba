/** Executors for the steps of a renewal. The installer's executors write the slot and the bootloader. */
import type { BootEnv } from "../../boot/bootenv.ts";
import { BOOT_ENV_PATH } from "../../boot/bootenv.ts";
import { readEnv, withEsp, writeEnv } from "../../boot/esp.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { Executors, StepContext, StepState } from "../../lib/core/step.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import { arrayPath } from "../../raid/argv.ts";
import { partitionPath, settle } from "../install/block-tools.ts";
import { assembleArgv } from "../install/make-arrays.ts";
import type { SystemArray } from "../install/model.ts";
import { imageBootFiles } from "../install/run-steps.ts";
import { espMkfs, refreshingLoaderExecutor } from "../install/write-loader.ts";
import { slotExecutor } from "../install/write-slot.ts";
import type { EnvStep, RenewSlotStep, RenewStep } from "./model.ts";

export const renewExecutors = (bootFiles = imageBootFiles): Executors<RenewStep> => ({
  "renew:environment": { argv: () => [], check: checkEnv, run: writeEnvToEsps },
  "renew:slot": { argv: ({ write }) => slotExecutor.argv(write), check: checkCopies, run: writeSlot },
  "install:loader": refreshingLoaderExecutor(bootFiles),
});

const hasSameBootState = (a: BootEnv, b: BootEnv): boolean =>
  a.id === b.id && a.good === b.good && a.try === b.try && a.state.A === b.state.A && a.state.B === b.state.B;

async function checkEnv(
  { esps, env, staleGeneration }: EnvStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const { espPartUuid } of esps) {
    const found = await readEnv(host, partitionPath(espPartUuid));
    if (!found.ok || !hasSameBootState(found.value, env) || found.value.generation <= staleGeneration)
      return ok("todo");
  }
  return ok("done");
}

async function writeEnvToEsps({ esps, env }: EnvStep, { host }: StepContext): Promise<Result<void, AppError>> {
  for (const esp of esps) {
    const device = partitionPath(esp.espPartUuid);
    const ready = (await readEnv(host, device)).ok ? ok(undefined) : await prepareEspForEnv(host, esp);
    const written = ready.ok ? await writeEnv(host, device, env) : ready;
    if (!written.ok) return written;
  }
  return ok(undefined);
}

/**
 * Removes an unreadable boot environment. If that fails, the ESP is reformatted, and the bootloader step fills it
 * again.
 */
async function prepareEspForEnv(host: Host, esp: EnvStep["esps"][number]): Promise<Result<void, AppError>> {
  const clear = (): Promise<Result<void, AppError>> =>
    withEsp(host, partitionPath(esp.espPartUuid), "rw", async (mountPoint) => {
      const path = `${mountPoint}/${BOOT_ENV_PATH}`;
      const result = await tool(host, ["mkdir", "-p", path.slice(0, path.lastIndexOf("/"))]);
      return result.ok ? host.files.remove(path) : result;
    });
  if ((await clear()).ok) return ok(undefined);
  const result = await tool(host, espMkfs(esp), { timeoutMs: 10 * minuteMs });
  return result.ok ? clear() : result;
}

export async function checkCopies(
  { copies }: Pick<RenewSlotStep, "copies">,
  context: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const copy of copies) {
    const found = await slotExecutor.check(copy, context);
    if (!found.ok || found.value === "todo") return found;
  }
  return ok("done");
}

/** Writes the slot through md, so that an absent disk is later known to be out of date. */
async function writeSlot({ arrays, write }: RenewSlotStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const started = await startArrays(host, arrays);
  const written = started.ok ? await slotExecutor.run(write, context) : started;
  const stopped = await stopArrays(
    host,
    arrays.map(({ uuid }) => arrayPath(uuid)),
  );
  return written.ok ? stopped : written;
}

async function startArrays(host: Host, arrays: readonly SystemArray[]): Promise<Result<void, AppError>> {
  for (const array of arrays) {
    const started = await tool(host, [...assembleArgv(array), "--run"], { timeoutMs: 5 * minuteMs });
    const settled = started.ok ? await settle(host, `/dev/md/${array.name}`) : started;
    if (!settled.ok) return settled;
  }
  return ok(undefined);
}

export async function stopArrays(host: Host, paths: readonly string[]): Promise<Result<void, AppError>> {
  for (const path of paths) {
    // Wait for udev, which holds the device open while it probes what was just written.
    const settled = await settle(host, path);
    const stopped = settled.ok ? await tool(host, ["mdadm", "--stop", path]) : settled;
    if (!stopped.ok) return stopped;
  }
  return ok(undefined);
}
