/** Provides all upgrade operations of a node through one service. */
import { fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { startTrialBoot } from "./begin-trial.ts";
import {
  appendToIncomingBundle,
  INCOMING_BUNDLE_PATH,
  prefillIncomingBundle,
  withCachedBundleCheck,
  readIncomingBundleSize,
} from "./inbox.ts";
import { startKernelArgsTrial } from "./kernel-args.ts";
import type { UpgradeRefusal, UpgradeDependencies, UpgradeService } from "./model.ts";
import { createKernelArgsStatusReader, readUpgradeStatus } from "./report.ts";
import { readBootedRelease } from "./slots.ts";
import { stageUpgradeBundle } from "./stage.ts";
import { checkNoOperationRunning } from "./status.ts";

export function createUpgradeService(basePorts: UpgradeDependencies): UpgradeService {
  const ports = withCachedBundleCheck(basePorts);
  const readKernelArgsStatus = createKernelArgsStatusReader(ports);
  let isInUse = false;
  /**
   * Runs one request at a time, so that the inbox cannot change between a bundle's verification and the operation that
   * writes it.
   */
  async function runExclusively<T>(work: () => Promise<Result<T, UpgradeRefusal>>): Promise<Result<T, UpgradeRefusal>> {
    if (isInUse)
      return fail("busy", "a bundle is currently being uploaded or verified", { hint: "try again in a moment" });
    isInUse = true;
    try {
      const booted = await readBootedRelease(ports);
      const idleCheck = booted.ok ? checkNoOperationRunning(ports) : booted;
      return idleCheck.ok ? await work() : idleCheck;
    } finally {
      isInUse = false;
    }
  }
  return {
    async status() {
      const booted = await readBootedRelease(ports);
      if (!booted.ok) return booted;
      const { backup, ...releases } = readUpgradeStatus(ports.state, booted.value);
      const kernelArgs = await readKernelArgsStatus(booted.value);
      const status = { ...releases, ...(kernelArgs && { kernelArgs }) };
      if (backup === undefined) return ok(status);
      // Later backups may have displaced this one, so check that the file still exists.
      const file = await ports.host.files.stat(backup.path);
      return ok(file.ok && file.value === null ? status : { ...status, backup });
    },
    offer: (pieces) =>
      runExclusively(async () => {
        const missing = await prefillIncomingBundle(ports, pieces);
        return missing.ok ? ok(missing.value.map(({ offset, length }) => [offset, length] as const)) : missing;
      }),
    receive: (offset, bytes, isStream = false) =>
      runExclusively(async () => {
        if (isStream) return appendToIncomingBundle(ports, offset, bytes);
        if (offset + bytes.length <= (await readIncomingBundleSize(ports)))
          return ports.host.large.writeAt(INCOMING_BUNDLE_PATH, offset, bytes);
        return fail("not-offered", "the uploaded bytes are beyond the end of the offered bundle", {
          hint: "offer the bundle again",
        });
      }),
    stage: (request) => runExclusively(() => stageUpgradeBundle(ports, request)),
    apply: (request) => runExclusively(() => startTrialBoot(ports, request, false)),
    rollback: (request) => runExclusively(() => startTrialBoot(ports, request, true)),
    kernelArgs: (request) => runExclusively(() => startKernelArgsTrial(ports, request)),
  };
}
