/**
 * Removes temporary files left by a process that was killed during a write. They may hold a complete file, including
 * secrets.
 */
import type { NodePaths } from "../../lib/core/paths.ts";
import { RESERVED_STATE_DIRECTORIES } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { parseTemporaryFilePid } from "../../lib/core/temporary.ts";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";

/** This depth is greater than that of any directory Corium writes. */
const MAX_DEPTH = 8;
/** No write takes this long, so an older temporary file is abandoned. */
const STALE_AFTER_MS = 600_000;

export interface TemporaryFileCleanupOptions {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "stateDir" | "runDir">;
  /**
   * True on a Corium node. Directories under /etc are cleaned only there, because elsewhere they do not belong to
   * Corium.
   */
  readonly isNode: boolean;
}

/**
 * Runs at daemon startup and returns the removed paths. It removes only files with Corium's temporary name pattern, in
 * Corium's own directories, whose writer has exited.
 */
export async function removeStaleTemporaryFiles({
  host,
  paths,
  isNode,
}: TemporaryFileCleanupOptions): Promise<readonly string[]> {
  const etcDirectories = isNode
    ? PERSISTENT_ETC_PATHS.filter((path) => path.endsWith("/")).map((path) => path.slice(0, -1))
    : [];
  const removed: string[] = [];
  const stateDirectories = RESERVED_STATE_DIRECTORIES.map((name) => `${paths.stateDir}/${name}`);
  for (const directory of [...stateDirectories, ...etcDirectories]) await sweep(host, directory, MAX_DEPTH, removed);
  // Do not descend into these directories, because data disks with any number of files may be mounted under them.
  for (const directory of [paths.stateDir, paths.runDir, ...(isNode ? ["/etc"] : [])])
    await sweep(host, directory, 0, removed);
  return removed;
}

async function sweep(host: Host, directory: string, depth: number, removed: string[]): Promise<void> {
  const names = await host.files.list(directory);
  for (const name of names.ok ? names.value : []) {
    const path = `${directory}/${name}`;
    const writerPid = parseTemporaryFilePid(name);
    if (writerPid === undefined && depth === 0) continue;
    const stat = await host.files.stat(path, { noFollow: true });
    if (!stat.ok || stat.value === null) continue;
    const { kind, mtimeMs } = stat.value;
    if (kind === "directory" && depth > 0) await sweep(host, path, depth - 1, removed);
    if (writerPid === undefined || (kind !== "file" && kind !== "symlink")) continue;
    // Remove an old file even if its PID is running, because the PID may have been reused.
    const isOld = mtimeMs < host.clock.nowMs() - STALE_AFTER_MS;
    if (!isOld && (await isRunning(host, writerPid))) continue;
    if ((await host.files.remove(path)).ok) removed.push(path);
  }
}

async function isRunning(host: Host, pid: number): Promise<boolean> {
  const stat = await host.files.stat(`/proc/${pid}`);
  return !stat.ok || stat.value !== null;
}
