/**
 * Handles secrets that a document references as files in the node's secrets directory, and that are delivered together
 * with the document.
 */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { decodeLossily } from "../../lib/core/text.ts";
import { formatTooLarge } from "../../lib/core/size.ts";
import type { Document, SecretSource } from "../document.ts";
import { isSecretContentField } from "./secret-content.ts";
import { listSecretFields } from "./secrets.ts";
import { MAX_CHART_FILES_BYTES, encodeChartFile, isChartFileName } from "../kubernetes/chart-files.ts";

/** The node's secrets directory. It persists across reboots, like the rest of /etc/corium. */
export const NODE_SECRETS_DIRECTORY = "/etc/corium/secrets";
/**
 * The name of the directory next to a document that holds its secret files, on seed media and on the machine that runs
 * `cctl`.
 */
export const SECRETS_SUBDIRECTORY_NAME = "secrets";

export const MAX_SECRET_BYTES = 64 * 1024;
export const MAX_SECRET_FILES = 32;

/** Matches a secret's name, which is its file name: `vrrp` means `/etc/corium/secrets/vrrp`. */
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
export const SECRET_NAME_RULE_TEXT =
  "up to 64 letters, digits, dots, hyphens and underscores, starting with a letter or digit";

export const isSecretName = (name: string): boolean => NAME.test(name);
export const secretFilePath = (name: string): string => `${NODE_SECRETS_DIRECTORY}/${name}`;

/**
 * Validates a secret's name and content. The error never includes the value, nor an invalid name, which might be a
 * value.
 */
export function validateSecretFile(name: string, text: string): AppError | undefined {
  if (!isSecretName(name)) return appError("secret-name", `a secret's name must be ${SECRET_NAME_RULE_TEXT}`);
  if (isChartFileName(name)) return validateChartFile(name, Buffer.from(text, "base64"));
  if (text.trim() === "") return appError("secret-empty", `the secret ${name} is empty`);
  if (Buffer.byteLength(text) <= MAX_SECRET_BYTES) return undefined;
  return appError("secret-size", formatTooLarge(`the secret ${name}`, Buffer.byteLength(text), MAX_SECRET_BYTES), {
    hint: "check that this is the right file: a secret is a password, key, token or certificate",
  });
}

function validateChartFile(name: string, bytes: Uint8Array): AppError | undefined {
  if (bytes.length > MAX_CHART_FILES_BYTES)
    return appError("secret-size", formatTooLarge(name, bytes.length, MAX_CHART_FILES_BYTES));
  if (encodeChartFile(bytes)[0] === name) return undefined;
  return appError("secret-form", `the content of ${name} does not have the checksum in its name`, {
    hint: "name the chart file in the document's addons, and it is sent with the document",
  });
}

/** Returns what is written to the file of a secret or a chart. */
export const decodeSecretFile = (name: string, text: string): string | Uint8Array =>
  isChartFileName(name) ? Buffer.from(text, "base64") : text;

export const maxSecretFileBytes = (name: string): number =>
  name.endsWith(".tgz") ? MAX_CHART_FILES_BYTES : MAX_SECRET_BYTES;

/** Returns the name and text of a file in `secrets/` on boot media, where a chart file may keep its own name. */
export function encodeMediaSecretFile(name: string, bytes: Uint8Array): readonly [name: string, text: string] {
  const isGzip = bytes[0] === 0x1f && bytes[1] === 0x8b;
  // Invalid bytes are replaced instead of refused, because an existing volume may have been encrypted with the result.
  return name.endsWith(".tgz") && isGzip ? encodeChartFile(bytes) : [name, decodeLossily(bytes)];
}

export interface SecretFileRef {
  readonly name: string;
  /** The first document field that references the secret. */
  readonly field: string;
}

function listSources(document: Document): readonly { readonly path: string; readonly source?: SecretSource }[] {
  const operatorCA = document.api?.operatorCAFrom;
  return [
    ...listSecretFields(document),
    ...(operatorCA === undefined ? [] : [{ path: "api.operatorCAFrom", source: operatorCA }]),
  ];
}

/** Returns the files in the secrets directory that a document references, without duplicates. */
export function listReferencedSecretFiles(
  document: Document,
  isWanted = (_field: string) => true,
): readonly SecretFileRef[] {
  const files = listSources(document).flatMap(({ path, source }) =>
    [source?.file, source?.authFile].flatMap((file) => {
      const name = file === undefined ? undefined : secretNameFromPath(file);
      return name === undefined || !isWanted(path) ? [] : [{ name, field: path }];
    }),
  );
  return files.filter(({ name }, at) => files.findIndex((other) => other.name === name) === at);
}

/** Returns the fields that read this file. It is `authFile` for a file that only holds the token for a field's URL. */
export const listFieldsOfSecretFile = (document: Document, name: string): readonly string[] =>
  listSources(document).flatMap(({ path, source }) => [
    ...(source?.file === secretFilePath(name) ? [path] : []),
    ...(source?.authFile === secretFilePath(name) ? ["authFile"] : []),
  ]);

/** Returns the files that hold the document's secret manifests and values. */
export const listSecretContentFiles = (document: Document): readonly SecretFileRef[] =>
  listReferencedSecretFiles(document, isSecretContentField);

/** Returns the secret's name for a path in the secrets directory, or undefined for any other path. */
export function secretNameFromPath(path: string): string | undefined {
  const name = path.startsWith(`${NODE_SECRETS_DIRECTORY}/`) ? path.slice(NODE_SECRETS_DIRECTORY.length + 1) : "";
  return isSecretName(name) ? name : undefined;
}

/**
 * Returns the `cctl` command that uploads a missing secret file, or undefined if the path is outside the secrets
 * directory.
 */
export function formatSecretUploadCommand(path: string): string | undefined {
  const name = secretNameFromPath(path);
  return name === undefined ? undefined : `cctl apply NODE --secret ${name}=FILE`;
}
