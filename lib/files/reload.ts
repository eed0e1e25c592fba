import type { Host } from "../core/ports.ts";
import { pathExists } from "../wait/device.ts";

/** Captures the unit that a unit file or a drop-in belongs to. */
const UNIT_FILE = /^\/etc\/systemd\/system\/([^/]+?)(?:\.d\/[^/]+)?$/;
const K0S_UNITS = ["k0scontroller.service", "k0sworker.service"];

/**
 * Returns true if systemd has to be reloaded to see these files. Call it before writing them. A reload runs every
 * generator and parses every unit, and a unit that does not exist yet needs none: systemd reads it on first use.
 */
export async function needsSystemdReload(
  host: Pick<Host, "files" | "systemd">,
  files: readonly { readonly path: string }[],
): Promise<boolean> {
  for (const unit of new Set(files.flatMap(({ path }) => UNIT_FILE.exec(path)?.[1] ?? []))) {
    if (await pathExists(host, `/etc/systemd/system/${unit}`)) return true;
    // `k0s install` reloads systemd when it creates the unit.
    if (K0S_UNITS.includes(unit)) continue;
    const status = await host.systemd.status(unit);
    if (!status.ok || status.value.loadState !== "not-found") return true;
  }
  return false;
}
