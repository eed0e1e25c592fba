/** RAUC, and the one check that it leaves until it writes. */
import { type AppError, fail } from "../core/app-error.ts";
import type { ExecResult, Host, LargeFiles } from "../core/ports.ts";
import { err, ok, type Result } from "../core/result.ts";
import { type BundleInfo, changedBundle, parseInfo, refusalOf } from "./parse.ts";

const HOUR_MS = 3_600_000;
const BLOCK_BYTES = 4096;
/** A bundle ends with the length of its signature, big-endian. */
const LENGTH_BYTES = 8;

const lastLine = ({ stderr, failure, exitCode }: ExecResult): string =>
  failure ?? (stderr.trim().split("\n").at(-1) || `exit status ${exitCode}`);

/**
 * The signature, then every byte against the signed hash tree. RAUC alone would meet a changed payload only while it
 * writes, with the slot half gone.
 */
export async function checkBundle(
  host: Pick<Host, "exec">,
  files: LargeFiles,
  { path, sizeBytes }: { readonly path: string; readonly sizeBytes: number },
): Promise<Result<BundleInfo, AppError>> {
  const asked = await host.exec({ argv: ["rauc", "info", "--output-format=json-2", path] });
  if (asked.exitCode === null) return fail("rauc", `rauc could not be asked: ${lastLine(asked)}`);
  const info = asked.exitCode === 0 ? parseInfo(asked.stdout) : err(refusalOf(asked.stderr));
  if (!info.ok) return info;
  const end = await files.readAt(path, sizeBytes - LENGTH_BYTES, LENGTH_BYTES);
  if (!end.ok) return end;
  const { tree } = info.value;
  const payloadBytes = sizeBytes - LENGTH_BYTES - Number(Buffer.from(end.value).readBigUInt64BE()) - tree.sizeBytes;
  const shape = ["--no-superblock", `--salt=${tree.salt}`, `--data-blocks=${payloadBytes / BLOCK_BYTES}`];
  const whole = await verify(host, path, payloadBytes, tree.rootHash, shape);
  if (whole.exitCode === 0) return info;
  if (whole.exitCode === null) return fail("veritysetup", `veritysetup could not be asked: ${lastLine(whole)}`);
  return err(changedBundle([`veritysetup: ${lastLine(whole)}`]));
}

const verify = (
  host: Pick<Host, "exec">,
  path: string,
  hashOffsetBytes: number,
  rootHash: string,
  more: readonly string[] = [],
): Promise<ExecResult> =>
  host.exec({
    argv: ["veritysetup", "verify", `--hash-offset=${hashOffsetBytes}`, ...more, path, path, rootHash],
    timeoutMs: HOUR_MS,
  });

/** Into the slot that does not run. RAUC marks it bad first, and leaves it so (iso/build/bundle.ts). */
export async function installBundle(host: Pick<Host, "exec">, path: string): Promise<Result<void, AppError>> {
  const done = await host.exec({ argv: ["rauc", "install", path], timeoutMs: HOUR_MS });
  if (done.exitCode === 0) return ok(undefined);
  const said = /^LastError: (.*)$/m.exec(`${done.stdout}\n${done.stderr}`)?.[1] ?? lastLine(done);
  return fail("rauc", `the slot could not be written: ${said}`);
}

/** From the disk, not from the kernel's memory of what was written. */
export async function readRootBack(
  host: Pick<Host, "exec">,
  device: string,
  { hashOffsetBytes, digest }: { readonly hashOffsetBytes: number; readonly digest: string },
): Promise<Result<void, AppError>> {
  const flushed = await host.exec({ argv: ["blockdev", "--flushbufs", device], timeoutMs: HOUR_MS });
  const read = flushed.exitCode === 0 ? await verify(host, device, hashOffsetBytes, digest) : flushed;
  if (read.exitCode === 0) return ok(undefined);
  return fail("read-back", `${device} does not give back what was written: ${lastLine(read)}`, {
    hint: "look at the disk's health in `cctl status`",
  });
}
