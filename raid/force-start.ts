/** Starts an array as a person has confirmed it. */
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import { assembleArray } from "./run-steps.ts";
import type { StartPlan } from "./start.ts";
import { writeKernelValue } from "../lib/files/write.ts";

const DIRTY_DEGRADED = "/sys/module/md_mod/parameters/start_dirty_degraded";

/**
 * The kernel's refusal is lifted for this one call. Not `mdadm --force`: that passes stale members off as current when
 * too few are, and marks the array clean, so that the parity which a RAID 6 has left is not synchronised.
 */
export async function startArray(
  host: Host,
  array: { readonly name: string; readonly uuid: string },
  plan: StartPlan,
): Promise<Result<void, AppError>> {
  const paths = plan.used.map(({ device }) => device);
  const assemble = () => assembleArray(array, paths, { host, report: () => undefined });
  if (plan.start !== "at-risk") return assemble();
  const allowed = await setDirtyDegraded(host, "1");
  const started = allowed.ok ? await assemble() : allowed;
  const forbidden = await setDirtyDegraded(host, "0");
  return started.ok ? forbidden : started;
}

/** For a daemon that begins: the one before it may have ended in the middle of a start. */
export async function restoreRefusal(host: Host): Promise<Result<void, AppError>> {
  const now = await host.files.readText(DIRTY_DEGRADED);
  return now.ok && now.value.trim() !== "0" ? setDirtyDegraded(host, "0") : ok(undefined);
}

async function setDirtyDegraded(host: Host, value: "0" | "1"): Promise<Result<void, AppError>> {
  const written = await writeKernelValue(host, DIRTY_DEGRADED, value);
  if (written.ok) return written;
  return fail("md-parameter", `${DIRTY_DEGRADED} could not be set to ${value}`, {
    details: [written.error],
    hint: "restart the node",
  });
}
