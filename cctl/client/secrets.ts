/** Secrets that go to a node as files beside its document. What is in them, and what stood in their place, is never shown. */
import { join } from "node:path";
import {
  BESIDE_DOCUMENT,
  isSecretName,
  MAX_SECRET_BYTES,
  NAME_WORDS,
  secretPath,
  secretProblem,
} from "../../config/secret-files.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ErrorBody } from "../../api/wire.ts";
import type { Arguments, FlagSpec } from "../cli/arguments.ts";
import type { Context } from "../cli/context.ts";
import type { DocumentFile } from "../cli/document-file.ts";
import { isYes } from "./fingerprint.ts";

export type Secrets = Readonly<Record<string, string>>;

export const secretFlag: FlagSpec = {
  name: "secret",
  value: "NAME=FILE",
  help: `the content of FILE becomes ${secretPath("NAME")} on the node; once for each secret`,
  isRepeatable: true,
};

/** `document`: what they are for, where it is at hand. */
export async function givenSecrets(
  context: Context,
  given: Arguments,
  document?: DocumentFile,
): Promise<Result<Secrets, AppError>> {
  const secrets = new Map<string, string>();
  for (const value of given.repeated?.get("secret") ?? []) {
    const equals = value.indexOf("=");
    const name = value.slice(0, Math.max(equals, 0));
    // What was typed may be the secret itself.
    if (equals === -1) return fail("usage", "--secret wants NAME=FILE: a name, and a file that holds the secret");
    if (!isSecretName(name)) return fail("usage", `--secret NAME=FILE: NAME is ${NAME_WORDS}`);
    if (secrets.has(name)) return fail("usage", `--secret ${name} is given twice`);
    const unknown = document === undefined ? undefined : notNamed(name, document);
    if (unknown !== undefined) return { ok: false, error: unknown };
    const text = await readSecret(context, name, value.slice(equals + 1), `--secret ${name}=FILE`);
    if (!text.ok) return text;
    secrets.set(name, text.value);
  }
  return ok(Object.fromEntries(secrets));
}

/** A patch or a manifest may name one too, in its own way. */
function notNamed(name: string, { text, secretFiles }: DocumentFile): AppError | undefined {
  if (secretFiles.some((file) => file.name === name) || text.includes(secretPath(name))) return undefined;
  const names = secretFiles.map((file) => file.name).join(", ");
  return appError("usage", `the document does not name ${secretPath(name)}, so --secret ${name} would do nothing`, {
    hint: names === "" ? "it names no file there" : `it names ${names}`,
  });
}

export async function readSecret(
  { files }: Context,
  name: string,
  file: string,
  what: string,
): Promise<Result<string, AppError>> {
  const read = await files.readText(file, { maxBytes: MAX_SECRET_BYTES });
  if (!read.ok) {
    const why: Readonly<Record<string, string>> = {
      ENOENT: "there is no such file",
      EISDIR: "it is a folder",
      EFBIG: `it is larger than ${MAX_SECRET_BYTES / 1024} KiB`,
    };
    const reason = why[read.error.code] ?? `the file can't be read (${read.error.code})`;
    return fail("secret", `${what}: ${reason}; nothing was sent`, { hint: "FILE holds the secret, and is not it" });
  }
  if (read.value.includes("\uFFFD")) return fail("secret", `${what}: the file is not text; nothing was sent`);
  const problem = secretProblem(name, read.value);
  return problem === undefined
    ? ok(read.value)
    : { ok: false, error: { ...problem, message: `${problem.message}; nothing was sent` } };
}

/** For a claim. `isAskedFor`: by name, so that it is no claim without them. */
export async function newNodeSecrets(
  context: Context,
  given: Arguments,
  document: DocumentFile | undefined,
): Promise<Result<{ readonly all: Secrets; readonly isAskedFor: boolean }, AppError>> {
  const explicit = await givenSecrets(context, given, document);
  if (!explicit.ok) return explicit;
  const isAskedFor = Object.keys(explicit.value).length > 0;
  if (document === undefined) return ok({ all: explicit.value, isAskedFor });
  // The claim itself brings the operator CA.
  const wanted = document.secretFiles.filter(
    ({ name, field }) => !Object.hasOwn(explicit.value, name) && !field.startsWith("api."),
  );
  const names = wanted.map(({ name }) => name);
  const beside = await secretsBeside(context, document, names);
  return beside.ok ? ok({ all: { ...explicit.value, ...beside.value }, isAskedFor }) : beside;
}

/** Those of these names that lie in `secrets/` beside the document, if they may be sent; who wants the others is told. */
export async function secretsBeside(
  context: Context,
  document: DocumentFile,
  names: readonly string[],
): Promise<Result<Secrets, AppError>> {
  const { io, files, isAgreed } = context;
  const found: string[] = [];
  for (const name of names) {
    const there = document.folder === undefined ? undefined : await files.stat(besides(document.folder, name));
    if (there?.ok === true && there.value !== null) found.push(name);
    else {
      io.err(
        `cctl: warning: the document wants ${secretPath(name)}, which is not on the node\n  hint: --secret ${name}=FILE gives it, or ${BESIDE_DOCUMENT}/${name} beside the document\n`,
      );
    }
  }
  if (found.length === 0) return ok({});
  const shown = found.map((name) => `${BESIDE_DOCUMENT}/${name}`).join(", ");
  if (!isAgreed) {
    if (io.ask === undefined) {
      io.err(`cctl: warning: ${shown} beside the document is not sent, since nobody is here to agree\n  hint: --yes\n`);
      return ok({});
    }
    if (!isYes(await io.ask(`The document wants ${shown}, found beside it. Send along? [y/N] `))) return ok({});
  }
  const secrets: Record<string, string> = {};
  for (const name of found) {
    const text = await readSecret(context, name, besides(document.folder ?? "", name), `${BESIDE_DOCUMENT}/${name}`);
    if (!text.ok) return text;
    secrets[name] = text.value;
  }
  return ok(secrets);
}

const besides = (folder: string, name: string): string => join(folder, BESIDE_DOCUMENT, name);

/** A release from before there were secrets beside a document knows no such field. */
export const takesNoSecrets = ({ reason, problems = [] }: Partial<ErrorBody>): boolean =>
  reason === "invalid-body" &&
  problems.some(({ code, message }) => code === "unrecognized_keys" && message.includes('"secrets"'));

export const tooOldForSecrets = (where: string): AppError =>
  appError("old-node", `${where} runs a release that takes no secrets`, {
    hint: "nothing was changed; install a newer one on it, or write the secret into the document (token instead of tokenFrom)",
  });

/** The refusal of a client's call, in the words that help. */
export const asTooOld = (error: AppError, where: string): AppError =>
  error.code === "invalid-body" && (error.details ?? []).some((line) => line.includes('unrecognized key: "secrets"'))
    ? tooOldForSecrets(where)
    : error;
