/** Finds and removes files that earlier documents wrote during an unfinished first boot. */
import type { AppError } from "../../../lib/core/app-error.ts";
import { fail } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { Result } from "../../../lib/core/result.ts";
import { ok } from "../../../lib/core/result.ts";
import type { StepContext, StepState } from "../../../lib/core/step.ts";
import { luksMappingName } from "../../../luks/argv.ts";
import { CRYPTTAB_PATH, listManagedCrypttabNames, withoutCrypttabLines } from "../../../luks/render.ts";
import type { RemoveStaleConfigStep } from "../model.ts";
import type { StaleConfigArtifacts } from "./plan.ts";
import { applyConfigPartFiles } from "../../parts/change.ts";

/** Checks which of the files and crypttab entries that an earlier document may have written may still exist. */
export async function findStaleConfigArtifacts(
  host: Pick<Host, "files">,
  candidates: StaleConfigArtifacts,
): Promise<StaleConfigArtifacts> {
  const files: string[] = [];
  for (const path of candidates.files) {
    const stat = await host.files.stat(path);
    if (!stat.ok || stat.value !== null) files.push(path);
  }
  if (candidates.volumes.length === 0) return { files, volumes: [] };
  const crypttab = await readCrypttab(host);
  if (!crypttab.ok) return { files, volumes: candidates.volumes };
  const names = listManagedCrypttabNames(crypttab.value);
  return { files, volumes: candidates.volumes.filter((name) => names.includes(luksMappingName(name))) };
}

async function readCrypttab(host: Pick<Host, "files">): Promise<Result<string, AppError>> {
  const text = await host.files.readText(CRYPTTAB_PATH, { maxBytes: 1_048_576 });
  return !text.ok && text.error.code === "ENOENT" ? ok("") : text;
}

/** The executor of the `node:earlier` step, which removes what earlier documents wrote. */
export const staleConfigCleanupExecutor = {
  argv: ({ overlays, timers }: RemoveStaleConfigStep) => [
    ...timers.map((timer) => ["systemctl", "disable", "--now", timer]),
    ...overlays.map((name) => ["networkctl", "delete", name]),
  ],
  check: async (step: RemoveStaleConfigStep, { host }: StepContext): Promise<Result<StepState, AppError>> => {
    for (const path of step.files) {
      const stat = await host.files.stat(path);
      if (!stat.ok) return stat;
      if (stat.value !== null) return ok("todo");
    }
    const crypttab = step.mappings.length === 0 ? ok("") : await readCrypttab(host);
    if (!crypttab.ok) return crypttab;
    const names = listManagedCrypttabNames(crypttab.value);
    return ok(step.mappings.some((name) => names.includes(name)) ? "todo" : "done");
  },
  run: async (
    { files, overlays, mappings }: RemoveStaleConfigStep,
    { host, report }: StepContext,
  ): Promise<Result<void, AppError>> => {
    // Deleting the interface also drops its keys. networkctl fails if the interface does not exist, which is ignored.
    for (const name of overlays) await host.exec({ argv: ["networkctl", "delete", name], timeoutMs: 20_000 });
    const removals = files.map((path) => ({ path }));
    const removed = await applyConfigPartFiles({ host, reason: "first-boot", warn: report }, removals);
    if (!removed.ok) return removed;
    if (mappings.length > 0) {
      const crypttab = await readCrypttab(host);
      if (!crypttab.ok) return crypttab;
      const text = withoutCrypttabLines(crypttab.value, mappings);
      const written = await host.files.write(CRYPTTAB_PATH, text, { mode: 0o644 });
      if (!written.ok) return written;
    }
    if (overlays.length > 0) {
      const reloaded = await host.exec({ argv: ["networkctl", "reload"], timeoutMs: 30_000 });
      if (reloaded.exitCode !== 0) return fail("networkd", "failed to reload the systemd-networkd configuration");
    }
    return host.systemd.daemonReload();
  },
};
