/** Executes the steps of a reset. Every check inspects the machine, so any step can be restarted at any moment. */
import { syncDeviceArgv, wipefsArgv } from "../../disks/argv.ts";
import { probeDiskSignatures } from "../../disks/probe.ts";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { K0S_UNITS, k0sArgvForDisplay } from "../../k0s/paths.ts";
import {
  describeK0sFailure,
  isUnitActiveOrStarting,
  killUnitProcesses,
  k0sServiceName,
} from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepState } from "../../lib/core/step.ts";
import { luksCloseArgv, luksMappingName } from "../../luks/argv.ts";
import { isLuksVolumeOpen } from "../../luks/volumes.ts";
import type { ResetErasePhaseStep, ResetStepDependencies, ResetWipeHeadersStep } from "./model.ts";
import { checkNodeFilesRemoved, removeNodeFilesForReset } from "./remove-files.ts";
import { checkK0sFilesRemoved, removeK0s } from "./remove-k0s.ts";
import { findMountsToUnmount, unmountAll } from "./unmount.ts";
import { wipeVolumes } from "./wipe-volumes.ts";
import { removeArrayMapping } from "../../lib/block/array-mapping.ts";

const PODS_UNIT = "corium-pods.service";
/**
 * This unit is stopped on a node that is not in service yet, because it could otherwise start bootstrapping in the
 * middle of the reset.
 */
const BOOTSTRAP_UNIT = "corium-bootstrap.service";
/**
 * This unit is stopped because a trim keeps its filesystem busy, and its results would be written into the erased
 * state.
 */
const DISK_HEALTH_UNIT = "corium-disk-care.service";
/** These units may wait for hours, and would then write into the erased state. */
const WAITING_UNITS = [
  "corium-backup.service",
  "corium-volume-backup.service",
  "corium-upgrade.service",
  "corium-upgrade-finish.service",
  "corium-upgrade-grant.service",
];
const STOPPED_FIRST = [BOOTSTRAP_UNIT, DISK_HEALTH_UNIT, ...WAITING_UNITS, ...K0S_UNITS.map(k0sServiceName)];
const TOOL_TIMEOUT_MS = 120_000;

export function createResetEraseExecutors(
  paths: NodePaths,
  ports: ResetStepDependencies,
): StepExecutorsByKind<ResetErasePhaseStep> {
  // The unmount runs once in every process, even if nothing is mounted, because at boot a mount may still be waiting
  // for its disk.
  let hasUnmounted = false;
  // The machine does not show whether the blocks were discarded before an interruption.
  let hasWipedVolumes = false;
  return {
    "disk:wipe": diskStepExecutors["disk:wipe"],
    "reset:stop": {
      argv: () => [...STOPPED_FIRST, PODS_UNIT].map((unit) => ["systemctl", "stop", unit]),
      check: async (_, { host }) => isStopped(host),
      run: async (_, { host }) => stopUnits(host),
    },
    "reset:unmount": {
      argv: () => [],
      check: async (_, { host }) => {
        const found = await findMountsToUnmount(host);
        return found.ok ? ok(hasUnmounted && found.value.points.length === 0 ? "done" : "todo") : found;
      },
      run: async (_, context) => {
        const unmounted = await unmountAll(context);
        hasUnmounted = unmounted.ok;
        return unmounted;
      },
    },
    "reset:k0s": {
      argv: () => (ports.isClone ? [] : [k0sArgvForDisplay("reset")]),
      check: async (_, { host }) => checkK0sFilesRemoved(host, paths),
      run: (_, context) => removeK0s(context, paths, ports),
    },
    "reset:rehearsal": {
      argv: () => [],
      check: async (step, { host }) => {
        const last = await host.files.stat(step.paths.at(-1) ?? "", { noFollow: true });
        return last.ok ? ok(last.value === null ? "done" : "todo") : last;
      },
      run: async (step, { host }) => {
        for (const path of step.paths) {
          const removed = await host.files.remove(path, { recursive: true });
          if (!removed.ok) return removed;
        }
        return ok(undefined);
      },
    },
    "reset:volumes": {
      argv: () => [],
      check: async () => ok(hasWipedVolumes ? "done" : "todo"),
      run: async ({ directory }, { host }) => {
        const wiped = await wipeVolumes(host, directory, ports.warn);
        hasWipedVolumes = wiped.ok;
        return wiped;
      },
    },
    "reset:scrub": {
      argv: ({ path, volume }) => scrubArgv(path, volume !== undefined),
      check: async (step, { host }) => isScrubbed(host, step),
      run: async (step, { host }) => scrub(host, step),
    },
    "reset:files": {
      argv: () => [],
      check: (_, { host }) => checkNodeFilesRemoved(host, paths, ports),
      run: (_, context) => removeNodeFilesForReset(context, paths, ports),
    },
    "reset:state": {
      argv: () => [],
      check: async (_, { host }) => {
        const marker = await host.files.stat(paths.marker);
        return marker.ok ? ok(ports.isErased() && marker.value === null ? "done" : "todo") : marker;
      },
      run: async (_, { host }) => {
        // Sync /var first, because it is another partition and files that k0s reset deleted must not reappear on an
        // unclaimed node.
        const synced = await host.exec({ argv: ["sync", "--file-system", "/var"], timeoutMs: TOOL_TIMEOUT_MS });
        if (synced.exitCode !== 0)
          return fail("sync", `failed to sync the deletions to disk: ${describeK0sFailure(synced)}`);
        const erased = ports.isErased() ? ok(undefined) : ports.erase();
        // The marker is removed last. While it exists with a missing or erased database, nobody can access the node.
        return erased.ok ? host.files.remove(paths.marker) : erased;
      },
    },
  };
}

async function isStopped(host: Host): Promise<Result<StepState, AppError>> {
  for (const unit of [...STOPPED_FIRST, PODS_UNIT]) {
    const status = await host.systemd.status(unit);
    if (!status.ok) return status;
    if (isUnitActiveOrStarting(status.value)) return ok("todo");
  }
  return ok("done");
}

/**
 * Kills what is left of each unit, because k0s leaves pods and their shims running when it stops (KillMode=process),
 * and they keep mounts busy.
 */
async function stopUnits(host: Host): Promise<Result<void, AppError>> {
  for (const unit of STOPPED_FIRST) {
    const status = await host.systemd.status(unit);
    if (!status.ok) return status;
    if (status.value.loadState === "not-found") continue;
    const stopped = await host.systemd.stop(unit);
    if (!stopped.ok) return stopped;
    await killUnitProcesses(host, unit);
  }
  const pods = await host.systemd.status(PODS_UNIT);
  if (!pods.ok) return pods;
  return isUnitActiveOrStarting(pods.value) ? host.systemd.stop(PODS_UNIT) : ok(undefined);
}

const scrubArgv = (path: string, isVolume: boolean): readonly (readonly string[])[] => [
  ...(isVolume ? [["cryptsetup", "-q", "erase", path]] : []),
  wipefsArgv(path),
  syncDeviceArgv(path),
];

/** An array that is not running, or a volume that is not present, exposes no data and counts as scrubbed. */
async function isScrubbed(host: Host, { path }: ResetWipeHeadersStep): Promise<Result<StepState, AppError>> {
  const device = await host.files.stat(path);
  if (!device.ok) return device;
  if (device.value === null) return ok("done");
  const found = await probeDiskSignatures(host, path);
  return found.ok ? ok(found.value.length === 0 ? "done" : "todo") : found;
}

async function scrub(host: Host, { path, volume }: ResetWipeHeadersStep): Promise<Result<void, AppError>> {
  if (volume !== undefined && (await isLuksVolumeOpen(host, volume))) {
    const closed = await host.exec({ argv: luksCloseArgv(luksMappingName(volume.name)), timeoutMs: TOOL_TIMEOUT_MS });
    if (closed.exitCode !== 0)
      return fail("volume-busy", `failed to close volume ${volume.name}: ${describeK0sFailure(closed)}`, {
        hint: "the volume is still in use; a reboot releases it",
      });
  }
  const unmapped = await removeArrayMapping(host, path);
  if (!unmapped.ok) return unmapped;
  for (const argv of scrubArgv(path, volume !== undefined)) {
    const result = await host.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS });
    if (result.exitCode !== 0) return fail("scrub", `${argv[0]} on ${path} failed: ${describeK0sFailure(result)}`);
  }
  return ok(undefined);
}
