/** The files that keep systemd from starting k0s: both of its units have them as conditions (iso/rootfs). */
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";

/** The daemon writes this file, with the reason as its text. */
export const holdPath = (runDir: string): string => `${runDir}/apply-open`;

/** This file exists while a restore replaces the data, so it is kept across reboots. */
export const restoreHoldPath = ({ stateDir }: Pick<Paths, "stateDir">): string => `${stateDir}/state/restore-open`;

/** Returns why k0s is held back, or undefined if none of these files exists. */
export async function readHoldReason({ files }: Pick<Host, "files">, paths: Paths): Promise<string | undefined> {
  const written = await files.readText(holdPath(paths.runDir));
  if (written.ok) return written.value.trim() || "an interrupted change is being rolled back";
  for (const [path, reason] of [
    [restoreHoldPath(paths), "a restore is replacing its data"],
    [paths.resetErasing, "a reset is erasing this node"],
  ] as const) {
    const stat = await files.stat(path);
    if (stat.ok && stat.value !== null) return reason;
  }
  return undefined;
}
