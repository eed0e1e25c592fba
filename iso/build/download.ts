/** Downloads a large file with a known checksum over a link that may be slow or unreliable. */
import { existsSync, mkdirSync, rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { BuildError, logBuildProgress, sha256File } from "./run.ts";

export interface DownloadOptions {
  readonly url: string;
  readonly sha256: string;
  /** The destination. It is kept if the download is interrupted, and the next download resumes from its end. */
  readonly file: string;
  /** The download fails if the server sends nothing for this long. There is no limit on the total time. */
  readonly stallSeconds?: number | undefined;
}

const DEFAULT_STALL_SECONDS = 30;
const CONNECT_TIMEOUT_SECONDS = 10;
const CURL_CANNOT_RESUME = 33;
const CURL_TIMED_OUT = 28;

const sizeOf = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0;

function runCurl({ url, file, stallSeconds = DEFAULT_STALL_SECONDS }: DownloadOptions) {
  const isTerminal = process.stderr.isTTY === true;
  const { exitCode, stdout } = Bun.spawnSync(
    [
      ["curl", "--fail", "--location", isTerminal ? "--progress-bar" : "--silent", "--write-out", "%{errormsg}"],
      ["--connect-timeout", String(CONNECT_TIMEOUT_SECONDS), "--speed-limit", "1"],
      ["--speed-time", String(stallSeconds), "--continue-at", "-", "--output", file, url],
    ].flat(),
    { stdin: "ignore", stderr: isTerminal ? "inherit" : "ignore" },
  );
  const message = stdout.toString().trim() || `curl exited with ${exitCode}`;
  const isStalled = exitCode === CURL_TIMED_OUT && message.includes("too slow");
  return { exitCode, message: isStalled ? `the server sent nothing for ${stallSeconds} s` : message };
}

/** Resumes after each interruption, and gives up when an attempt gets no further than the earlier ones. */
function transfer(options: DownloadOptions): void {
  const { url, file } = options;
  let hasRestarted = false;
  for (;;) {
    const bytesBefore = sizeOf(file);
    const { exitCode, message } = runCurl(options);
    if (exitCode === 0) return;
    if (exitCode === CURL_CANNOT_RESUME && !hasRestarted) {
      logBuildProgress("the server cannot resume the download; starting again");
      rmSync(file, { force: true });
      hasRestarted = true;
    } else if (sizeOf(file) > bytesBefore) {
      logBuildProgress(`the download was interrupted after ${sizeOf(file)} bytes (${message}); resuming`);
    } else {
      const kept = bytesBefore > 0 ? `; the first ${bytesBefore} bytes are kept for the next attempt` : "";
      throw new BuildError(`failed to download ${url}: ${message}${kept}`);
    }
  }
}

/** Downloads the file and verifies its checksum. A file with the wrong checksum is deleted. */
export function downloadVerifiedFile(options: DownloadOptions): void {
  const { url, file, sha256 } = options;
  const isResumed = existsSync(file);
  if (isResumed && sha256File(file) === sha256) return;
  if (Bun.which("curl") === null) throw new BuildError(`failed to download ${url}: curl is not installed`);
  mkdirSync(dirname(file), { recursive: true });
  logBuildProgress(isResumed ? `resuming the download of ${url} at byte ${sizeOf(file)}` : `downloading ${url}`);
  transfer(options);
  const actual = existsSync(file) ? sha256File(file) : "an empty response";
  if (actual === sha256) return;
  rmSync(file, { force: true });
  // The part from an earlier run may be the damaged one, for example after a power loss.
  if (isResumed) return downloadVerifiedFile(options);
  throw new BuildError(
    `checksum mismatch for ${url}: expected SHA-256 ${sha256}, got ${actual}; the file was deleted (a proxy may have altered it)`,
  );
}
