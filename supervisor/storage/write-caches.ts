/**
 * Keeps the write caches off under the arrays that workloads use directly, because no mapping can protect those
 * (docs/adr/0301-storage.md). A boot turns them off too, so this is for new arrays and for disks that join later.
 */
import type { Document } from "../../config/document.ts";
import { parseRaidArrayName } from "../../config/values/device.ts";
import { turnOffWriteCachesArgv } from "../../lib/block/array-mapping.ts";
import { type WatcherDependencies, recordWatcherEvents } from "../node/watch/watch-loop.ts";

const TIMEOUT_MS = 120_000;

/** Lists the arrays that carry neither a filesystem that the node mounts nor an encrypted volume. */
export function listUnmappedArrays({ raid, luks }: Document): readonly string[] {
  const encrypted = luks.map(({ device }) => (typeof device === "string" ? parseRaidArrayName(device) : undefined));
  return raid.flatMap(({ name, mountPoint }) => (mountPoint === undefined && !encrypted.includes(name) ? name : []));
}

/** The returned function acts only if the arrays or `fingerprint`, which covers their members, have changed. */
export function createWriteCacheGuard(
  watch: WatcherDependencies<never>,
): (arrays: readonly string[], fingerprint: string) => Promise<void> {
  let seen: string | undefined;
  const reported = new Set<string>();
  return async (arrays, fingerprint) => {
    const now = [...arrays, fingerprint].join(" ");
    if (now === seen) return;
    seen = now;
    for (const name of arrays) {
      const { exitCode, stdout } = await watch.host.exec({ argv: turnOffWriteCachesArgv(name), timeoutMs: TIMEOUT_MS });
      const cause = stdout.trim().replaceAll("\n", "; ") || `array ${name}: failed to turn off the write caches`;
      if (exitCode === 0 || reported.has(cause)) continue;
      reported.add(cause);
      const message = `${cause}; a power loss can damage the array unless the disk has power-loss protection or a UPS`;
      recordWatcherEvents(watch, { kind: "array-write-cache", severity: "warning", message });
    }
  };
}
