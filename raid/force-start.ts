/** Starts an array according to a plan that an operator has confirmed. */
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import { assembleArray } from "./run-steps.ts";
import type { ArrayStartPlan } from "./start.ts";
import { writeKernelValue } from "../lib/files/write.ts";

const DIRTY_DEGRADED_PATH = "/sys/module/md_mod/parameters/start_dirty_degraded";

/**
 * Starts an array, allowing a dirty and degraded start for this one call if the plan needs it. It avoids `mdadm
 * --force`, which treats stale members as current when too few are left, and marks the array clean so that the
 * remaining parity of a RAID 6 is never resynced.
 */
export async function forceStartArray(
  host: Host,
  array: { readonly name: string; readonly uuid: string },
  plan: ArrayStartPlan,
): Promise<Result<void, AppError>> {
  const paths = plan.used.map(({ device }) => device);
  const assemble = () => assembleArray(array, paths, { host, report: () => undefined });
  if (plan.start !== "at-risk") return assemble();
  const allowed = await setDirtyDegraded(host, "1");
  const started = allowed.ok ? await assemble() : allowed;
  const forbidden = await setDirtyDegraded(host, "0");
  return started.ok ? forbidden : started;
}

/**
 * Turns `start_dirty_degraded` off again. The daemon calls this at startup, in case its predecessor died in the middle
 * of a forced start.
 */
export async function disableDirtyDegradedStart(host: Host): Promise<Result<void, AppError>> {
  const current = await host.files.readText(DIRTY_DEGRADED_PATH);
  return current.ok && current.value.trim() !== "0" ? setDirtyDegraded(host, "0") : ok(undefined);
}

async function setDirtyDegraded(host: Host, value: "0" | "1"): Promise<Result<void, AppError>> {
  const written = await writeKernelValue(host, DIRTY_DEGRADED_PATH, value);
  if (written.ok) return written;
  return fail("md-parameter", `failed to set ${DIRTY_DEGRADED_PATH} to ${value}`, {
    details: [written.error],
    hint: "reboot the node",
  });
}
