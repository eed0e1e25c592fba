/** Reads and writes Corium's tokens in the LUKS header of a system volume. Neither needs a key. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ExecRequest, Host } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { luksDumpArgv } from "../argv.ts";
import { luksCommandError } from "../errors.ts";
import type { RecoveryKeyFacts, SystemVolumeHeader, UnlockRecord } from "./model.ts";
import { SYSTEM_TOKENS, type SystemTokenName, parseSystemVolumeHeader } from "./parse.ts";

/** A TPM can take a minute for one operation. */
export const LUKS_TOOL_TIMEOUT_MS = 5 * 60_000;

type ExecHost = Pick<Host, "exec">;

/** Runs cryptsetup or systemd-cryptenroll and returns its output. `failure` begins the error message. */
export async function runLuksTool(
  host: ExecHost,
  failure: string,
  request: ExecRequest,
): Promise<Result<string, AppError>> {
  const result = await host.exec({ timeoutMs: LUKS_TOOL_TIMEOUT_MS, ...request });
  return result.exitCode === 0 ? ok(result.stdout) : err(luksCommandError(failure, result));
}

export async function readSystemVolumeHeader(
  host: ExecHost,
  path: string,
): Promise<Result<SystemVolumeHeader, AppError>> {
  const dumped = await runLuksTool(host, `failed to read the LUKS header of ${path}`, { argv: luksDumpArgv(path) });
  return dumped.ok ? parseSystemVolumeHeader(dumped.value) : dumped;
}

async function writeToken(
  host: ExecHost,
  path: string,
  name: SystemTokenName,
  fields: object,
): Promise<Result<void, AppError>> {
  const { id, type } = SYSTEM_TOKENS[name];
  const written = await runLuksTool(host, `failed to update the LUKS header of ${path}`, {
    argv: ["cryptsetup", "token", "import", "--token-id", String(id), "--token-replace", "--json-file", "-", path],
    stdin: JSON.stringify({ type, keyslots: [], ...fields }),
  });
  return written.ok ? ok(undefined) : written;
}

export const writeUnlockRecord = (
  host: ExecHost,
  path: string,
  record: UnlockRecord,
): Promise<Result<void, AppError>> => writeToken(host, path, "unlockRecord", record);

/** Marks a key slot as the one that holds the recovery key. Any slot that had the mark loses it. */
export const writeRecoveryKeyToken = (
  host: ExecHost,
  path: string,
  { slot, ...facts }: RecoveryKeyFacts & { readonly slot: number },
): Promise<Result<void, AppError>> => writeToken(host, path, "recoveryKey", { keyslots: [String(slot)], ...facts });

export const writePairDigest = (host: ExecHost, path: string, digest: string): Promise<Result<void, AppError>> =>
  writeToken(host, path, "pair", { digest });

export const writeResetMarker = (host: ExecHost, path: string): Promise<Result<void, AppError>> =>
  writeToken(host, path, "resetMarker", {});

export async function removeResetMarker(host: ExecHost, path: string): Promise<Result<void, AppError>> {
  const argv = ["cryptsetup", "token", "remove", "--token-id", String(SYSTEM_TOKENS.resetMarker.id), path];
  const removed = await runLuksTool(host, `failed to update the LUKS header of ${path}`, { argv });
  return removed.ok ? ok(undefined) : removed;
}
