/**
 * Stores secrets that were given to this node in the files that its document refers to. Several secrets change
 * atomically: they are first written together to one file, and the next start after a power loss completes the change.
 */
import {
  decodeSecretFile,
  maxSecretFileBytes,
  NODE_SECRETS_DIRECTORY,
  secretFilePath,
} from "../../config/secrets/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { isChartFileName } from "../../config/kubernetes/chart-files.ts";
import { recordSecretValues } from "./secret-history.ts";

/** New secret values by name. `null` removes the secret. */
export type SecretChange = Readonly<Record<string, string | null>>;

/** This file cannot clash with a secret, because secret names never start with a dot. */
const PENDING_CHANGE_FILE = `${NODE_SECRETS_DIRECTORY}/.begun`;
/** This file holds hashes of the secrets from the last seed media. */
const SEED_HASHES_FILE = `${NODE_SECRETS_DIRECTORY}/.seed`;
const MODE = { mode: 0o600 } as const;

type Files = Pick<Host, "files">;

export async function storeSecrets(host: Files, change: SecretChange): Promise<Result<void, AppError>> {
  const values = Object.entries(change).flatMap(([name, text]) => (text === null ? [] : [[name, text] as const]));
  const recorded = await recordSecretValues(host, values);
  return recorded.ok ? restoreSecrets(host, change) : recorded;
}

/** Writes secrets without counting them as a rotation, as is right for those from `snapshotSecrets`. */
export async function restoreSecrets(host: Files, change: SecretChange): Promise<Result<void, AppError>> {
  const count = Object.keys(change).length;
  if (count === 0) return ok(undefined);
  const created = await host.files.mkdir(NODE_SECRETS_DIRECTORY, { mode: 0o700 });
  if (!created.ok) return created;
  if (count === 1) return writeEach(host, change);
  const journalled = await host.files.write(PENDING_CHANGE_FILE, JSON.stringify(change), MODE);
  if (!journalled.ok) return journalled;
  const written = await writeEach(host, change);
  // Remove the pending change even after a failure. The caller is told that it failed, so a later start must not apply
  // it.
  const cleared = await host.files.remove(PENDING_CHANGE_FILE);
  return written.ok ? cleared : written;
}

async function writeEach({ files }: Files, change: SecretChange): Promise<Result<void, AppError>> {
  for (const [name, text] of Object.entries(change)) {
    const path = secretFilePath(name);
    const written =
      text === null ? await files.remove(path) : await files.write(path, decodeSecretFile(name, text), MODE);
    if (!written.ok) return written;
  }
  return ok(undefined);
}

/**
 * Completes a change of secrets that a power loss interrupted. Every process that reads secrets calls this at startup.
 */
export async function finishPendingSecretChange(host: Files): Promise<Result<void, AppError>> {
  const text = await host.files.readText(PENDING_CHANGE_FILE);
  if (!text.ok) return text.error.code === "ENOENT" || text.error.code === "ENOTDIR" ? ok(undefined) : text;
  let change: SecretChange;
  try {
    change = JSON.parse(text.value) as SecretChange;
  } catch {
    return fail("secrets", `${PENDING_CHANGE_FILE} is not valid JSON`, { hint: "upload the secrets again" });
  }
  const written = await writeEach(host, change);
  return written.ok ? host.files.remove(PENDING_CHANGE_FILE) : written;
}

/**
 * Imports each secret from the seed media once. A value that an operator has set since is kept, unless the value on the
 * media has changed.
 */
export async function importSeedSecrets(
  host: Files,
  secrets: ReadonlyMap<string, Secret> = new Map(),
): Promise<Result<void, AppError>> {
  if (secrets.size === 0) return ok(undefined);
  const known = await host.files.readText(SEED_HASHES_FILE);
  if (!known.ok && known.error.code !== "ENOENT") return known;
  const imported = new Set(known.ok ? known.value.split("\n") : []);
  const missing = await findMissingSecrets(host, [...secrets.keys()]);
  const isNew = ([name, secret]: readonly [string, Secret]): boolean =>
    missing.includes(name) || !imported.has(fingerprintOf(name, secret));
  const fresh = [...secrets].filter(isNew);
  if (fresh.length === 0) return ok(undefined);
  const stored = await storeSecrets(host, Object.fromEntries(fresh.map(([name, secret]) => [name, secret.reveal()])));
  if (!stored.ok) return stored;
  return host.files.write(
    SEED_HASHES_FILE,
    [...secrets].map(([name, secret]) => fingerprintOf(name, secret)).join("\n"),
    MODE,
  );
}

const fingerprintOf = (name: string, secret: Secret): string => `${name} ${sha256Of(secret.reveal())}`;

/** Reads the current values of these secrets, as a change that would restore them. */
export async function snapshotSecrets(
  { files }: Files,
  names: readonly string[],
): Promise<Result<SecretChange, AppError>> {
  const present: Record<string, string | null> = {};
  for (const name of names) {
    const read = await files.read(secretFilePath(name), { maxBytes: 2 * maxSecretFileBytes(name) });
    if (!read.ok && read.error.code !== "ENOENT") return read;
    present[name] = read.ok ? Buffer.from(read.value).toString(isChartFileName(name) ? "base64" : "utf8") : null;
  }
  return ok(present);
}

/** Returns those of the names for which no secret is stored. */
export async function findMissingSecrets({ files }: Files, names: readonly string[]): Promise<readonly string[]> {
  const missing: string[] = [];
  for (const name of names) {
    const found = await files.stat(secretFilePath(name));
    if (found.ok && found.value === null) missing.push(name);
  }
  return missing;
}
