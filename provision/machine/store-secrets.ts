/**
 * Secrets that were given to this node, written where its document names them. Several are one change: they are put
 * down together first, and a start after a power cut ends what was begun.
 */
import { MAX_SECRET_BYTES, SECRETS_FOLDER, secretPath } from "../../config/secret-files.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

/** By name; `null` takes it away. */
export type SecretChange = Readonly<Record<string, string | null>>;

/** No name of a secret begins with a dot. */
const BEGUN = `${SECRETS_FOLDER}/.begun`;
/** What the last seed medium gave, as hashes. */
const FROM_SEED = `${SECRETS_FOLDER}/.seed`;
const MODE = { mode: 0o600 } as const;

type Files = Pick<Host, "files">;

export async function storeSecrets(host: Files, change: SecretChange): Promise<Result<void, AppError>> {
  const count = Object.keys(change).length;
  if (count === 0) return ok(undefined);
  const made = await host.files.mkdir(SECRETS_FOLDER, { mode: 0o700 });
  if (!made.ok) return made;
  if (count === 1) return writeEach(host, change);
  const begun = await host.files.write(BEGUN, JSON.stringify(change), MODE);
  if (!begun.ok) return begun;
  const written = await writeEach(host, change);
  // Also when it failed: whoever gave them is told so, and no later start may do it after all.
  const ended = await host.files.remove(BEGUN);
  return written.ok ? ended : written;
}

async function writeEach({ files }: Files, change: SecretChange): Promise<Result<void, AppError>> {
  for (const [name, text] of Object.entries(change)) {
    const path = secretPath(name);
    const written = text === null ? await files.remove(path) : await files.write(path, text, MODE);
    if (!written.ok) return written;
  }
  return ok(undefined);
}

/** At the start of whoever reads them. */
export async function finishSecrets(host: Files): Promise<Result<void, AppError>> {
  const text = await host.files.readText(BEGUN);
  if (!text.ok) return text.error.code === "ENOENT" || text.error.code === "ENOTDIR" ? ok(undefined) : text;
  let change: SecretChange;
  try {
    change = JSON.parse(text.value) as SecretChange;
  } catch {
    return fail("secrets", `${BEGUN} is not JSON`, { hint: "give the secrets again" });
  }
  const written = await writeEach(host, change);
  return written.ok ? host.files.remove(BEGUN) : written;
}

/**
 * Those of a seed medium, each once: what was given since by a person stays, and what was changed on the medium is new.
 */
export async function takeSeedSecrets(
  host: Files,
  secrets: ReadonlyMap<string, Secret> = new Map(),
): Promise<Result<void, AppError>> {
  if (secrets.size === 0) return ok(undefined);
  const known = await host.files.readText(FROM_SEED);
  const taken = new Set(known.ok ? known.value.split("\n") : []);
  const missing = await missingSecrets(host, [...secrets.keys()]);
  const isNew = ([name, secret]: readonly [string, Secret]): boolean =>
    missing.includes(name) || !taken.has(markOf(name, secret));
  const fresh = [...secrets].filter(isNew);
  if (fresh.length === 0) return ok(undefined);
  const stored = await storeSecrets(host, Object.fromEntries(fresh.map(([name, secret]) => [name, secret.reveal()])));
  if (!stored.ok) return stored;
  return host.files.write(FROM_SEED, [...secrets].map(([name, secret]) => markOf(name, secret)).join("\n"), MODE);
}

const markOf = (name: string, secret: Secret): string => `${name} ${sha256Of(secret.reveal())}`;

/** The change that takes another one back. */
export async function presentSecrets(
  { files }: Files,
  names: readonly string[],
): Promise<Result<SecretChange, AppError>> {
  const present: Record<string, string | null> = {};
  for (const name of names) {
    const text = await files.readText(secretPath(name), { maxBytes: 2 * MAX_SECRET_BYTES });
    if (!text.ok && text.error.code !== "ENOENT") return text;
    present[name] = text.ok ? text.value : null;
  }
  return ok(present);
}

/** Among these names, those that are not there. */
export async function missingSecrets({ files }: Files, names: readonly string[]): Promise<readonly string[]> {
  const missing: string[] = [];
  for (const name of names) {
    const found = await files.stat(secretPath(name));
    if (found.ok && found.value === null) missing.push(name);
  }
  return missing;
}
