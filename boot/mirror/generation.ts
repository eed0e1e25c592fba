/**
 * Marks the disk of a degraded mirror that is still in sync as the newer one. GRUB then chooses it, and does not offer the
 * outdated disk to the initramfs as a substitute.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { withEspLock } from "../esp-lock.ts";
import { type BootloaderHost, readEspBootEnv, writeEspBootEnv } from "../esp.ts";
import type { SystemMirror } from "./model.ts";
import { isMirrorFullySynced, listInSyncEspPaths } from "./parse.ts";

export async function raiseGenerationIfDegraded(
  host: BootloaderHost,
  mirror: SystemMirror,
): Promise<Result<void, AppError>> {
  if (isMirrorFullySynced(mirror)) return ok(undefined);
  const [esp] = listInSyncEspPaths(mirror);
  if (esp === undefined) return fail("mirror", "no system disk is fully in sync");
  return withEspLock(host, async () => {
    const env = await readEspBootEnv(host, esp);
    return env.ok ? writeEspBootEnv(host, esp, { ...env.value, generation: env.value.generation + 1 }) : env;
  });
}
