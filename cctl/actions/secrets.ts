/**
 * Collects the secret files that are sent to a node along with its document. Neither their contents nor the FILE
 * argument, which may be a secret typed by mistake, is ever printed.
 */
import { join } from "node:path";
import {
  SECRETS_SUBDIRECTORY_NAME,
  isSecretName,
  MAX_SECRET_BYTES,
  SECRET_NAME_RULE_TEXT,
  secretFilePath,
  type SecretFileRef,
  validateSecretFile,
} from "../../config/secrets/secret-files.ts";
import { findEncryption, findUnfilledSecret } from "../../config/secrets/unfilled-secret.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { decodeLossily, decodeUserText, NOT_UTF8 } from "../../lib/core/text.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import type { CctlContext } from "../cli/context.ts";
import type { DocumentFile } from "../cli/document-file.ts";
import { selectChartFilesToSend } from "../cli/chart-files.ts";
import { askYesNo } from "../shell/confirmation-prompt.ts";

export type SecretsByName = Readonly<Record<string, string>>;

/** Encryption makes a file larger than the secret in it. */
const MAX_ENCRYPTED_BYTES = 16 * MAX_SECRET_BYTES;

export const secretFlagSpec: FlagSpec = {
  name: "secret",
  value: "NAME=FILE",
  help: `Send FILE to the node as ${secretFilePath("NAME")} (repeatable)`,
  isRepeatable: true,
};

/** Reads the files passed as `--secret NAME=FILE`. If `document` is given, it must reference each secret. */
export async function readSecretFlags(
  context: CctlContext,
  args: ParsedArguments,
  document?: DocumentFile,
): Promise<Result<SecretsByName, AppError>> {
  const secrets = new Map<string, string>();
  for (const value of args.repeated?.get("secret") ?? []) {
    const equals = value.indexOf("=");
    const name = value.slice(0, Math.max(equals, 0));
    // The error must not echo the value, because it may be the secret itself.
    if (equals === -1)
      return fail("usage", "--secret expects NAME=FILE: a name and the path of a file that contains the secret");
    if (!isSecretName(name))
      return fail("usage", `invalid NAME in --secret NAME=FILE: expected ${SECRET_NAME_RULE_TEXT}`);
    if (secrets.has(name)) return fail("usage", `--secret ${name} was given more than once`);
    const unreferenced = document === undefined ? undefined : unreferencedSecretError(name, document);
    if (unreferenced !== undefined) return { ok: false, error: unreferenced };
    const text = await readSecretFileToSend(context, name, value.slice(equals + 1), `--secret ${name}=FILE`);
    if (!text.ok) return text;
    secrets.set(name, text.value);
  }
  return ok(Object.fromEntries(secrets));
}

/** Reads what a new node gets without a prompt: the files passed as `--secret`, and the document's chart files. */
export async function readSecretFlagsAndCharts(
  context: CctlContext,
  args: ParsedArguments,
  document: DocumentFile | undefined,
): Promise<Result<SecretsByName, AppError>> {
  const secrets = await readSecretFlags(context, args, document);
  if (!secrets.ok) return secrets;
  const charts = selectChartFilesToSend(document?.chartFiles ?? []);
  return charts.ok ? ok({ ...secrets.value, ...charts.value }) : charts;
}

/**
 * Returns an error if the document does not reference the secret. The raw text is searched too, because a patch or
 * manifest may reference it.
 */
function unreferencedSecretError(name: string, { text, secretFiles }: DocumentFile): AppError | undefined {
  if (secretFiles.some((file) => file.name === name) || text.includes(secretFilePath(name))) return undefined;
  const names = secretFiles.map((file) => file.name).join(", ");
  return appError(
    "usage",
    `the document does not reference ${secretFilePath(name)}, so --secret ${name} would have no effect`,
    {
      hint:
        names === "" ? "the document references no secret files" : `the document references these secrets: ${names}`,
    },
  );
}

export async function readSecretFileToSend(
  { files, io }: CctlContext,
  name: string,
  file: string,
  label: string,
): Promise<Result<string, AppError>> {
  const read = await files.read(file, { maxBytes: MAX_SECRET_BYTES });
  if (!read.ok) {
    const reasonsByCode: Readonly<Record<string, string>> = {
      ENOENT: "file not found",
      EISDIR: "the path is a directory",
      EFBIG: `the file is larger than ${MAX_SECRET_BYTES / 1024} KiB`,
    };
    const reason = reasonsByCode[read.error.code] ?? `failed to read the file (${read.error.code})`;
    return fail("secret", `${label}: ${reason}; nothing was sent`, {
      hint: "FILE must be the path of a file that contains the secret, not the secret itself",
    });
  }
  const encryption = findEncryption(decodeLossily(read.value));
  if (encryption !== undefined)
    return fail("secret", `${label}: the file ${encryption.reason}; nothing was sent`, { hint: encryption.hint });
  const text = decodeUserText(read.value);
  if (!text.ok) return fail("secret", `${label}: ${NOT_UTF8.message}; nothing was sent`, { hint: NOT_UTF8.hint });
  const unfilled = findUnfilledSecret(text.value);
  if (unfilled !== undefined)
    io.err(`cctl: warning: ${label}: the secret ${unfilled.reason}\n  hint: ${unfilled.hint}\n`);
  const problem = validateSecretFile(name, text.value);
  return problem === undefined
    ? text
    : { ok: false, error: { ...problem, message: `${problem.message}; nothing was sent` } };
}

export interface SecretSources {
  /** The secrets from `--secret`. */
  readonly explicit: SecretsByName;
  /** The directory of the cluster file. Absent for standard input. */
  readonly directory: string | undefined;
}

export interface SuppliedSecrets {
  /** Returns a secret from `--secret` or from `secrets/`, or undefined if it is in neither or is still encrypted. */
  readonly read: ReadSecret;
  /** Returns the file in `secrets/` that a secret comes from, or undefined if it was passed with `--secret`. */
  readonly pathOf: (name: string) => string | undefined;
}

/** Each file is read once, so that all machines get the same value and no warning is repeated. */
export function openSuppliedSecrets(context: CctlContext, { explicit, directory }: SecretSources): SuppliedSecrets {
  const known = new Map<string, ReturnType<ReadSecret>>();
  const pathOf = (name: string): string | undefined =>
    directory === undefined || Object.hasOwn(explicit, name) ? undefined : adjacentSecretPath(directory, name);
  const read: ReadSecret = async ({ name }) => {
    const path = pathOf(name);
    if (path === undefined) return ok(Object.hasOwn(explicit, name) ? explicit[name] : undefined);
    if (!known.has(name)) known.set(name, readAdjacentSecret(context, name, path));
    return known.get(name) ?? ok(undefined);
  };
  return { read, pathOf };
}

async function readAdjacentSecret(context: CctlContext, name: string, path: string): ReturnType<ReadSecret> {
  const stats = await context.files.stat(path);
  if (!stats.ok || stats.value === null) return stats.ok ? ok(undefined) : stats;
  const read = await context.files.read(path, { maxBytes: MAX_ENCRYPTED_BYTES });
  const encryption = read.ok ? findEncryption(decodeLossily(read.value)) : undefined;
  if (encryption === undefined) return readSecretFileToSend(context, name, path, path);
  context.io.err(
    `cctl: warning: ${path} ${encryption.reason}, so it is neither compared nor sent\n  hint: pass it decrypted with --secret ${name}=FILE\n`,
  );
  return ok(undefined);
}

export type ReadSecret = (file: SecretFileRef) => Promise<Result<string | undefined, AppError>>;

export async function readSecrets(
  files: readonly SecretFileRef[],
  readSecret: ReadSecret,
): Promise<Result<SecretsByName, AppError>> {
  const secrets: Record<string, string> = {};
  for (const file of files) {
    const secret = await readSecret(file);
    if (!secret.ok) return secret;
    if (secret.value !== undefined) secrets[file.name] = secret.value;
  }
  return ok(secrets);
}

/** Collects the secrets to send with a claim. */
export async function collectEnrollmentSecrets(
  context: CctlContext,
  args: ParsedArguments,
  document: DocumentFile | undefined,
): Promise<Result<SecretsByName, AppError>> {
  const explicit = await readSecretFlagsAndCharts(context, args, document);
  if (!explicit.ok) return explicit;
  if (document === undefined) return explicit;
  // Secrets under `api.` are skipped, because the claim itself delivers the operator CA.
  const required = document.secretFiles.filter(
    ({ name, field }) => !Object.hasOwn(explicit.value, name) && !field.startsWith("api."),
  );
  const names = required.map(({ name }) => name);
  const adjacent = await collectSecretsNextToDocument(context, document, names);
  return adjacent.ok ? ok({ ...explicit.value, ...adjacent.value }) : adjacent;
}

/**
 * Reads the named secrets from `secrets/` next to the document, if the operator agrees to send them. Warns about those
 * that are not there.
 */
export async function collectSecretsNextToDocument(
  context: CctlContext,
  document: DocumentFile,
  names: readonly string[],
): Promise<Result<SecretsByName, AppError>> {
  const { io, files, hasYesFlag } = context;
  const found: string[] = [];
  for (const name of names) {
    const stats =
      document.directory === undefined ? undefined : await files.stat(adjacentSecretPath(document.directory, name));
    if (stats?.ok === true && stats.value !== null) found.push(name);
    else {
      io.err(
        `cctl: warning: the document references ${secretFilePath(name)}, which is not on the node\n  hint: pass --secret ${name}=FILE, or put the secret in ${SECRETS_SUBDIRECTORY_NAME}/${name} next to the document\n`,
      );
    }
  }
  if (found.length === 0) return ok({});
  const pathList = found.map((name) => `${SECRETS_SUBDIRECTORY_NAME}/${name}`).join(", ");
  if (!hasYesFlag) {
    if (io.ask === undefined) {
      io.err(
        `cctl: warning: not sending ${pathList} (found next to the document): confirmation is required and there is no terminal\n  hint: pass --yes to confirm\n`,
      );
      return ok({});
    }
    if (!(await askYesNo(context, `The document needs ${pathList}, found next to it. Send to the node`))) return ok({});
  }
  const secrets: Record<string, string> = {};
  for (const name of found) {
    const text = await readSecretFileToSend(
      context,
      name,
      adjacentSecretPath(document.directory ?? "", name),
      `${SECRETS_SUBDIRECTORY_NAME}/${name}`,
    );
    if (!text.ok) return text;
    secrets[name] = text.value;
  }
  return ok(secrets);
}

const adjacentSecretPath = (directory: string, name: string): string =>
  join(directory, SECRETS_SUBDIRECTORY_NAME, name);
