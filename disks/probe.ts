/**
 * Probes the content of a block device and reports whether the probe was complete. Nothing here writes to the device.
 */
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { PartitionIdentity, ProbedSignature } from "./model.ts";
import { mergeDiskSignatures, parseBlkid, parsePartitionIdentity, parseWipefs } from "./parse.ts";
import { libblkidTraceEnv, parseLibblkidProbeError, stripLibblkidTrace } from "./trace.ts";

const MIB = 1024 * 1024;
const timeoutMs = 60_000;

export interface DeviceProbeResult {
  readonly signatures: readonly ProbedSignature[];
  readonly entry: PartitionIdentity;
  /** The reason why the probe may have missed something. If it is set, the device must not be treated as blank. */
  readonly uncertainty?: string;
}

/**
 * Returns the device's signatures for callers that act on them. An incomplete probe is an error, never a blank device.
 */
export async function probeDiskSignatures(
  host: Host,
  path: string,
): Promise<Result<readonly ProbedSignature[], AppError>> {
  const { signatures, uncertainty } = await probeBlockDevice(host, path);
  if (uncertainty === undefined) return ok(signatures);
  return fail("unreadable", `failed to inspect ${path}: ${uncertainty}`, {
    hint: "a disk that cannot be inspected is never changed; check the disk and its cabling, or replace it",
  });
}

/**
 * Collects every signature on a block device. It runs both wipefs and blkid, because each misses some. A caller that
 * has just read the device's size passes it, which saves a program run.
 */
export async function probeBlockDevice(host: Host, path: string, sizeBytes = 0): Promise<DeviceProbeResult> {
  const readError = await (sizeBytes > 0 ? findReadError(host, path, sizeBytes) : measureAndFindReadError(host, path));
  const [wipefs, blkid] = await Promise.all([
    host.exec({ argv: ["wipefs", "-J", path], env: libblkidTraceEnv, timeoutMs }).then(extractTraceError),
    host
      .exec({ argv: ["blkid", "-p", "-o", "export", path], env: libblkidTraceEnv, timeoutMs })
      .then(extractTraceError),
  ]);
  const listed = wipefs.exitCode === 0 ? parseWipefs(wipefs.stdout) : undefined;
  const problems = [
    wipefs.exitCode === 0 ? undefined : `wipefs failed: ${describeExecFailure(wipefs)}`,
    // 2: nothing found; 8: several things found, which wipefs has listed each.
    [0, 2, 8].includes(blkid.exitCode ?? -1) ? undefined : `blkid failed: ${describeExecFailure(blkid)}`,
    listed?.ok === false ? listed.error.message : undefined,
    readError,
    wipefs.unfinished ?? blkid.unfinished,
  ];
  const uncertainty = problems.find((each) => each !== undefined);
  return {
    signatures: mergeDiskSignatures(listed?.ok === true ? listed.value : [], parseBlkid(blkid.stdout)),
    entry: parsePartitionIdentity(blkid.stdout),
    ...(uncertainty === undefined ? {} : { uncertainty }),
  };
}

/**
 * Both tools silently stop at a read error: wipefs exits with 0, and blkid exits as if the device were blank. Only the
 * libblkid trace shows the error.
 */
const extractTraceError = (result: ExecResult): ExecResult & { readonly unfinished: string | undefined } => ({
  ...result,
  stderr: stripLibblkidTrace(result.stderr),
  unfinished: parseLibblkidProbeError(result.stderr),
});

async function measureAndFindReadError(host: Host, path: string): Promise<string | undefined> {
  const measured = await host.exec({ argv: ["blockdev", "--getsize64", path], timeoutMs });
  const size = Number(measured.stdout.trim());
  if (measured.exitCode !== 0 || !Number.isSafeInteger(size) || size <= 0)
    return `failed to read the device size: ${describeExecFailure(measured)}`;
  return findReadError(host, path, size);
}

/** Checks that the first and last MiB are fully readable, because partition tables and superblocks are stored there. */
async function findReadError(host: Host, path: string, sizeBytes: number): Promise<string | undefined> {
  for (const [where, from] of [
    ["first", 0],
    ["last", Math.max(0, sizeBytes - MIB)],
  ] as const) {
    const argv = ["dd", `if=${path}`, "of=/dev/null", "bs=1M", "count=1", `skip=${from}`, "iflag=direct,skip_bytes"];
    const read = await host.exec({ argv, timeoutMs });
    if (read.exitCode === 0) continue;
    const reason = /: ([^:\n]+)$/m.exec(read.stderr)?.[1] ?? describeExecFailure(read);
    return `failed to read the ${where} MiB of the device: ${read.timedOut ? describeExecFailure(read) : reason}`;
  }
  return undefined;
}

export function describeExecFailure(result: ExecResult): string {
  if (result.failure !== undefined) return `the program could not be started (${result.failure})`;
  if (result.timedOut) return "timed out";
  if (result.signal !== null) return `killed by ${result.signal}`;
  const last = result.stderr.trim().split("\n").at(-1) ?? "";
  return last === "" ? `exit status ${result.exitCode ?? "unknown"}` : last;
}
