/** Executors for the steps of a renewal. The installer's executors write the slot and the bootloader. */
import type { BootEnv } from "../../boot/bootenv.ts";
import { BOOT_ENV_PATH } from "../../boot/bootenv.ts";
import { readEspBootEnv, withMountedEsp, writeEspBootEnv } from "../../boot/esp.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import { partitionPathByUuid, flushAndSettleDevice, settleStartedArray } from "../install/block-tools.ts";
import { assembleSystemArrayArgv } from "../install/create-arrays.ts";
import type { SystemArray } from "../install/model.ts";
import { bootloaderFilesDirectory } from "../install/run-steps.ts";
import { formatEspArgv, createBootloaderUpdateExecutor } from "../install/write-loader.ts";
import { writeSlotExecutor } from "../install/write-slot.ts";
import type { WriteBootEnvStep, RenewSlotStep, OsRenewalStep } from "./model.ts";

export const createOsRenewalExecutors = (bootFiles = bootloaderFilesDirectory): StepExecutorsByKind<OsRenewalStep> => ({
  "renew:environment": { argv: () => [], check: checkEnv, run: writeEnvToEsps },
  "renew:slot": {
    argv: ({ write }) => writeSlotExecutor.argv(write),
    check: checkSlotWrittenOnAllDisks,
    run: writeSlot,
  },
  "install:loader": createBootloaderUpdateExecutor(bootFiles),
});

const hasSameBootState = (a: BootEnv, b: BootEnv): boolean =>
  a.id === b.id && a.good === b.good && a.try === b.try && a.state.A === b.state.A && a.state.B === b.state.B;

async function checkEnv(
  { esps, env, staleGeneration }: WriteBootEnvStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const { espPartUuid } of esps) {
    const found = await readEspBootEnv(host, partitionPathByUuid(espPartUuid));
    if (!found.ok || !hasSameBootState(found.value, env) || found.value.generation <= staleGeneration)
      return ok("todo");
  }
  return ok("done");
}

async function writeEnvToEsps({ esps, env }: WriteBootEnvStep, { host }: StepContext): Promise<Result<void, AppError>> {
  for (const esp of esps) {
    const device = partitionPathByUuid(esp.espPartUuid);
    const ready = (await readEspBootEnv(host, device)).ok ? ok(undefined) : await prepareEspForEnv(host, esp);
    const written = ready.ok ? await writeEspBootEnv(host, device, env) : ready;
    if (!written.ok) return written;
  }
  return ok(undefined);
}

/**
 * Removes an unreadable boot environment. If that fails, the ESP is reformatted, and the bootloader step fills it
 * again.
 */
async function prepareEspForEnv(host: Host, esp: WriteBootEnvStep["esps"][number]): Promise<Result<void, AppError>> {
  const clear = (): Promise<Result<void, AppError>> =>
    withMountedEsp(host, partitionPathByUuid(esp.espPartUuid), "rw", async (mountPoint) => {
      const path = `${mountPoint}/${BOOT_ENV_PATH}`;
      const result = await runOrFail(host, ["mkdir", "-p", path.slice(0, path.lastIndexOf("/"))]);
      return result.ok ? host.files.remove(path) : result;
    });
  if ((await clear()).ok) return ok(undefined);
  const result = await runOrFail(host, formatEspArgv(esp), { timeoutMs: 10 * ONE_MINUTE_MS });
  return result.ok ? clear() : result;
}

export async function checkSlotWrittenOnAllDisks(
  { copies }: Pick<RenewSlotStep, "copies">,
  context: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const copy of copies) {
    const found = await writeSlotExecutor.check(copy, context);
    if (!found.ok || found.value === "todo") return found;
  }
  return ok("done");
}

/** Writes the slot through md, so that an absent disk is later known to be out of date. */
async function writeSlot({ arrays, write }: RenewSlotStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const started = await startArrays(host, arrays);
  const written = started.ok ? await writeSlotExecutor.run(write, context) : started;
  const stopped = await stopSystemArrays(
    host,
    arrays.map(({ uuid }) => arrayDevicePath(uuid)),
  );
  return written.ok ? stopped : written;
}

async function startArrays(host: Host, arrays: readonly SystemArray[]): Promise<Result<void, AppError>> {
  for (const array of arrays) {
    const started = await runOrFail(host, [...assembleSystemArrayArgv(array), "--run"], {
      timeoutMs: 5 * ONE_MINUTE_MS,
    });
    const settled = started.ok ? await settleStartedArray(host, array.name) : started;
    if (!settled.ok) return settled;
  }
  return ok(undefined);
}

export async function stopSystemArrays(host: Host, paths: readonly string[]): Promise<Result<void, AppError>> {
  for (const path of paths) {
    // Wait for udev, which holds the device open while it probes what was just written.
    const settled = await flushAndSettleDevice(host, path);
    const stopped = settled.ok ? await runOrFail(host, ["mdadm", "--stop", path]) : settled;
    if (!stopped.ok) return stopped;
  }
  return ok(undefined);
}
