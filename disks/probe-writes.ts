/**
 * Checks that a filesystem accepts writes. Mount options cannot tell, because ext4 and XFS still show `rw` after they
 * have shut down. The probe creates nothing, so it needs no free space and leaves nothing behind. It runs in child
 * processes, because a hung write would block one of the daemon's few I/O threads for good.
 */
import type { Exec } from "../lib/core/ports.ts";

export type WriteProbeResult =
  | { readonly state: "writable" }
  | { readonly state: "failed"; readonly reason: string }
  /** The probe could not run, or failed for a reason that says nothing about the disk. */
  | { readonly state: "unknown" };

/**
 * `write` sets the directory's access time and flushes it to the disk. `request` only requests a change that needs no
 * I/O: the removal of a directory that does not exist. That fails or blocks on a filesystem that is read-only, shut
 * down or frozen, but does not notice an idle disk that has died.
 */
export type WriteProbeDepth = "write" | "request";

/** A blocked program cannot be killed, and the caller must know when it ends. This is the longest possible timer. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;
const DISK_ERROR = /: (Read-only file system|Input\/output error|Structure needs cleaning|Bad message)$/m;
const ABSENT_NAME = ".corium-write-probe";

/** Probes the filesystem of a directory. It does not return while the filesystem hangs. */
export async function probeWrites(exec: Exec, directory: string, depth: WriteProbeDepth): Promise<WriteProbeResult> {
  const change = depth === "write" ? ["touch", "-a", "-c", directory] : ["rmdir", `${directory}/${ABSENT_NAME}`];
  for (const argv of [change, ["sync", directory]]) {
    const { exitCode, stderr } = await exec({ argv, timeoutMs: NO_TIMEOUT_MS });
    if (exitCode === 0 || (argv[0] === "rmdir" && stderr.includes("No such file or directory"))) continue;
    const reason = DISK_ERROR.exec(stderr)?.[1];
    return reason === undefined ? { state: "unknown" } : { state: "failed", reason: reason.toLowerCase() };
  }
  return { state: "writable" };
}
