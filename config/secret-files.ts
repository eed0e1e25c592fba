/** Secrets that a document names as files below one folder of the node, and that are given to it beside the document. */
import { type AppError, appError } from "../lib/core/app-error.ts";
import type { Document, SecretSource } from "./document.ts";
import { secretFields } from "./secrets.ts";

/** Kept over boots, as all of /etc/corium is. */
export const SECRETS_FOLDER = "/etc/corium/secrets";
/** Where they lie beside a document: on a seed medium, and where `cctl` is run. */
export const BESIDE_DOCUMENT = "secrets";

export const MAX_SECRET_BYTES = 64 * 1024;
export const MAX_SECRETS = 32;

/** `vrrp` stands for `/etc/corium/secrets/vrrp`. */
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
export const NAME_WORDS = "up to 64 letters, digits, dots, dashes and underscores, the first a letter or digit";

export const isSecretName = (name: string): boolean => NAME.test(name);
export const secretPath = (name: string): string => `${SECRETS_FOLDER}/${name}`;

/** Never with a value in it; a name that is none may be one. */
export function secretProblem(name: string, text: string): AppError | undefined {
  if (!isSecretName(name)) return appError("secret-name", `the name of a secret is ${NAME_WORDS}`);
  if (text.trim() === "") return appError("secret-empty", `the secret ${name} is empty`);
  if (Buffer.byteLength(text) <= MAX_SECRET_BYTES) return undefined;
  return appError("secret-size", `the secret ${name} is larger than ${MAX_SECRET_BYTES / 1024} KiB`, {
    hint: "a secret is a password, a key, a token or a certificate: is it the right file?",
  });
}

export interface SecretFile {
  readonly name: string;
  /** The first that names it. */
  readonly field: string;
}

/** Those that a document names below the folder, each once. */
export function secretFilesOf(document: Document, isWanted = (_field: string) => true): readonly SecretFile[] {
  const operatorCA = document.api?.operatorCAFrom;
  const sources: readonly { readonly path: string; readonly source?: SecretSource }[] = [
    ...secretFields(document),
    ...(operatorCA === undefined ? [] : [{ path: "api.operatorCAFrom", source: operatorCA }]),
  ];
  const files = sources.flatMap(({ path, source }) =>
    [source?.file, source?.authFile].flatMap((file) => {
      const name = file === undefined ? undefined : nameAt(file);
      return name === undefined || !isWanted(path) ? [] : [{ name, field: path }];
    }),
  );
  return files.filter(({ name }, at) => files.findIndex((other) => other.name === name) === at);
}

/** The name of the secret that is at this path; undefined for a file that is elsewhere. */
export function nameAt(path: string): string | undefined {
  const name = path.startsWith(`${SECRETS_FOLDER}/`) ? path.slice(SECRETS_FOLDER.length + 1) : "";
  return isSecretName(name) ? name : undefined;
}

/** What to type when this file is not there; undefined where nothing brings it. */
export function howToGive(path: string): string | undefined {
  const name = nameAt(path);
  return name === undefined ? undefined : `cctl apply NODE --secret ${name}=FILE`;
}
