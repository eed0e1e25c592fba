/**
 * Remembers which values each secret file has had, so that a stale copy can be told from a new value. The hashes are as
 * private as the secrets beside them, and no route returns them.
 */
import { isChartFileName } from "../../config/kubernetes/chart-files.ts";
import { MAX_SECRET_BYTES, NODE_SECRETS_DIRECTORY, secretFilePath } from "../../config/secrets/secret-files.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

type Files = Pick<Host, "files">;

/** This file has a line `NAME HASH` for each value, oldest first. */
const HISTORY_FILE = `${NODE_SECRETS_DIRECTORY}/.history`;
const MAX_VALUES_PER_SECRET = 32;

export interface SecretHistory {
  /** The text of the secret's file. Absent if there is no such file. */
  readonly current: string | undefined;
  /** False if the current value came from an older release or by hand, so that it may have replaced any other. */
  readonly isComplete: boolean;
  hadValue(text: string): boolean;
}

const lineOf = (name: string, text: string): string => `${name} ${sha256Of(text.trim())}`;

async function readOptional({ files }: Files, path: string): Promise<Result<string | undefined, AppError>> {
  const text = await files.readText(path, path === HISTORY_FILE ? {} : { maxBytes: 2 * MAX_SECRET_BYTES });
  return text.ok || text.error.code !== "ENOENT" ? text : ok(undefined);
}

async function readLines(host: Files): Promise<Result<readonly string[], AppError>> {
  const text = await readOptional(host, HISTORY_FILE);
  return text.ok ? ok((text.value ?? "").split("\n").filter((line) => line !== "")) : text;
}

/** Returns a secret's lines up to its current value. Later ones were recorded for a change that did not last. */
function selectLastingLines(all: readonly string[], name: string, current: string | undefined): readonly string[] {
  const lines = all.filter((line) => line.startsWith(`${name} `));
  const at = current === undefined ? -1 : lines.lastIndexOf(lineOf(name, current));
  return at === -1 ? lines : lines.slice(0, at + 1);
}

export async function readSecretHistory(host: Files, name: string): Promise<Result<SecretHistory, AppError>> {
  const all = await readLines(host);
  if (!all.ok) return all;
  const current = await readOptional(host, secretFilePath(name));
  if (!current.ok) return current;
  const lines = selectLastingLines(all.value, name, current.value);
  return ok({
    current: current.value,
    isComplete: current.value !== undefined && lines.at(-1) === lineOf(name, current.value),
    hadValue: (text) => lines.includes(lineOf(name, text)),
  });
}

/** Call this before the values are written. Nothing has to be undone if they never are, or are rolled back. */
export async function recordSecretValues(
  host: Files,
  values: readonly (readonly [name: string, text: string])[],
): Promise<Result<void, AppError>> {
  const secrets = values.filter(([name]) => !isChartFileName(name));
  if (secrets.length === 0) return ok(undefined);
  const read = await readLines(host);
  if (!read.ok) return read;
  let all = read.value;
  for (const [name, text] of secrets) {
    // An unreadable file must not prevent its own replacement.
    const stored = await readOptional(host, secretFilePath(name));
    const current = stored.ok ? stored.value : undefined;
    const added = [current, text].flatMap((value) => (value === undefined ? [] : lineOf(name, value)));
    const lines = [...selectLastingLines(all, name, current), ...added].filter(
      (line, at, each) => line !== each[at - 1],
    );
    all = [...all.filter((line) => !line.startsWith(`${name} `)), ...lines.slice(-MAX_VALUES_PER_SECRET)];
  }
  const created = await host.files.mkdir(NODE_SECRETS_DIRECTORY, { mode: 0o700 });
  return created.ok ? host.files.write(HISTORY_FILE, `${all.join("\n")}\n`, { mode: 0o600 }) : created;
}
