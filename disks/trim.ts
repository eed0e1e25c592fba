/** Runs fstrim, which tells the device below a filesystem which blocks are free. */
import type { Host } from "../lib/core/ports.ts";
import { describeExecFailure } from "./probe.ts";

export type TrimOutcome =
  | { readonly state: "trimmed"; readonly trimmedBytes: number }
  /** Most hard disks, RAID 5 and 6 arrays and encrypted volumes do not support discard. */
  | { readonly state: "unsupported" }
  | { readonly state: "failed"; readonly problem: string };

const TIMEOUT_MS = 3_600_000;

export async function trimFilesystem(host: Host, point: string): Promise<TrimOutcome> {
  const result = await host.exec({ argv: ["fstrim", "--verbose", point], timeoutMs: TIMEOUT_MS });
  if (result.exitCode === 0)
    return { state: "trimmed", trimmedBytes: Number(/\((\d+) bytes\) trimmed/.exec(result.stdout)?.[1] ?? 0) };
  if (result.stderr.includes("the discard operation is not supported")) return { state: "unsupported" };
  return { state: "failed", problem: describeExecFailure(result) };
}
