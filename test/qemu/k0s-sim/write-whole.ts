import { renameSync, writeFileSync } from "node:fs";

/** As k0s writes what it keeps (internal/pkg/file): no other process sees half of it, and no power cut leaves it empty. */
export function writeWhole(path: string, content: string | Buffer, mode = 0o644): void {
  const fresh = `${path}.${process.pid}`;
  writeFileSync(fresh, content, { mode, flush: true });
  renameSync(fresh, path);
}
