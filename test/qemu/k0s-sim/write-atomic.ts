import { renameSync, writeFileSync } from "node:fs";

/**
 * Writes a file atomically, as k0s does (internal/pkg/file): no other process sees it half written, and a power loss
 * cannot leave it empty.
 */
export function writeSimFileAtomically(path: string, content: string | Buffer, mode = 0o644): void {
  const tempPath = `${path}.${process.pid}`;
  writeFileSync(tempPath, content, { mode, flush: true });
  renameSync(tempPath, path);
}
