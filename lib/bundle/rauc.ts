/** Verifies and installs bundles with RAUC, and adds the payload check that RAUC makes only while writing. */
import { type AppError, fail } from "../core/app-error.ts";
import type { ExecResult, Host, RandomAccessFileIo } from "../core/ports.ts";
import { err, ok, type Result } from "../core/result.ts";
import { type UpgradeBundleInfo, damagedBundleError, parseRaucInfo, parseRaucError } from "./parse.ts";

const HOUR_MS = 3_600_000;
const BLOCK_BYTES = 4096;
/** A bundle ends with the big-endian length of its signature. */
const SIGNATURE_LENGTH_BYTES = 8;

export interface VerifiedBundle extends UpgradeBundleInfo {
  /** The options with which veritysetup finds the payload and its hash tree in the bundle's file. */
  readonly verityOptions: readonly string[];
}

const lastLine = ({ stderr, failure, exitCode }: ExecResult): string =>
  failure ?? (stderr.trim().split("\n").at(-1) || `exit status ${exitCode}`);

/**
 * Verifies a bundle's signature, then every byte against the signed hash tree. RAUC alone would notice a damaged
 * payload only while writing, with the slot half overwritten.
 */
export async function verifyUpgradeBundle(
  host: Pick<Host, "exec">,
  files: RandomAccessFileIo,
  { path, sizeBytes }: { readonly path: string; readonly sizeBytes: number },
): Promise<Result<VerifiedBundle, AppError>> {
  const raucResult = await host.exec({ argv: ["rauc", "info", "--output-format=json-2", path] });
  if (raucResult.exitCode === null) return fail("rauc", `failed to run rauc: ${lastLine(raucResult)}`);
  const info = raucResult.exitCode === 0 ? parseRaucInfo(raucResult.stdout) : err(parseRaucError(raucResult.stderr));
  if (!info.ok) return info;
  const end = await files.readAt(path, sizeBytes - SIGNATURE_LENGTH_BYTES, SIGNATURE_LENGTH_BYTES);
  if (!end.ok) return end;
  const { tree } = info.value;
  const payloadBytes =
    sizeBytes - SIGNATURE_LENGTH_BYTES - Number(Buffer.from(end.value).readBigUInt64BE()) - tree.sizeBytes;
  const verityOptions = [
    `--hash-offset=${payloadBytes}`,
    "--no-superblock",
    `--salt=${tree.salt}`,
    `--data-blocks=${payloadBytes / BLOCK_BYTES}`,
  ];
  const verityResult = await verify(host, path, tree.rootHash, verityOptions);
  if (verityResult.exitCode === 0) return ok({ ...info.value, verityOptions });
  if (verityResult.exitCode === null)
    return fail("veritysetup", `failed to run veritysetup: ${lastLine(verityResult)}`);
  return err(damagedBundleError([`veritysetup: ${lastLine(verityResult)}`]));
}

const verify = (
  host: Pick<Host, "exec">,
  path: string,
  rootHash: string,
  options: readonly string[],
): Promise<ExecResult> =>
  host.exec({ argv: ["veritysetup", "verify", ...options, path, path, rootHash], timeoutMs: HOUR_MS });

/**
 * Installs a bundle into the inactive slot. RAUC marks the slot bad first and leaves it so (iso/build/bundle.ts).
 *
 * Linux 6.19 added a field to dm-verity's status, which Debian 13's RAUC takes for an error before it writes anything
 * (https://github.com/rauc/rauc/issues/1842). The error's code is then `rauc-too-old`.
 */
export async function installUpgradeBundle(host: Pick<Host, "exec">, path: string): Promise<Result<void, AppError>> {
  const done = await host.exec({ argv: ["rauc", "install", path], timeoutMs: HOUR_MS });
  if (done.exitCode === 0) return ok(undefined);
  const reason = /^LastError: (.*)$/m.exec(`${done.stdout}\n${done.stderr}`)?.[1] ?? lastLine(done);
  const code = reason.includes("Unexpected dm-verity status 'V ") ? "rauc-too-old" : "rauc";
  return fail(code, `failed to write the release to the inactive slot: ${reason}`);
}

/**
 * Verifies a written root partition against its dm-verity hash. It flushes the kernel's cache first, so that the data
 * really comes from the disk.
 */
export async function verifyRootPartition(
  host: Pick<Host, "exec">,
  device: string,
  { hashOffsetBytes, digest }: { readonly hashOffsetBytes: number; readonly digest: string },
): Promise<Result<void, AppError>> {
  const flushed = await host.exec({ argv: ["blockdev", "--flushbufs", device], timeoutMs: HOUR_MS });
  const read =
    flushed.exitCode === 0 ? await verify(host, device, digest, [`--hash-offset=${hashOffsetBytes}`]) : flushed;
  if (read.exitCode === 0) return ok(undefined);
  return fail("read-back", `the data read back from ${device} does not match what was written: ${lastLine(read)}`, {
    hint: "check the disk's health with `cctl status`",
  });
}
