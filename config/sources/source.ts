/**
 * Evaluates the content of configuration sources, without I/O. config/sources/find-document.ts reads the sources in priority
 * order.
 */
import { isDeepStrictEqual } from "node:util";
import type { AppError } from "../../lib/core/app-error.ts";
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { appError } from "../../lib/core/app-error.ts";
import { parseDocument } from "../load.ts";
import { redactRawDocument } from "../secrets/redact.ts";
import { isMeantForCorium, unwrapUserData } from "./user-data.ts";
import { decodeLossily, decodeUserText } from "../../lib/core/text.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { redactUrl } from "../../lib/core/redact-url.ts";

export interface DocumentSearchContext {
  readonly paths: NodePaths;
  readonly boot?: BootFacts;
  /** The contents of /proc/cmdline. */
  readonly cmdline: string;
  /** Scans for seed media. If this is omitted, the search assumes that there are none. */
  readonly readSeeds?: () => Promise<Result<SeedScanResult, AppError>>;
  /**
   * If set, skips the notes about lower-priority sources, so that the caller does not wait for their media to be read.
   */
  readonly areShadowedUnnamed?: true;
}

/** The files found on all attached seed media. `notes` explain which media were skipped and why. */
export interface SeedScanResult {
  readonly files: readonly SeedFile[];
  readonly notes: readonly string[];
  /** Explains why each other removable device is not seed media. This is shown when no document is found. */
  readonly passed?: readonly string[];
  readonly noCloud?: readonly NoCloudSeed[];
}

/** The files of a seed labeled CIDATA that may give the machine its name and addresses. */
export interface NoCloudSeed {
  readonly device: string;
  readonly userData?: Uint8Array | undefined;
  readonly metaData?: Uint8Array | undefined;
  readonly networkConfig?: Uint8Array | undefined;
}

export interface SeedFile {
  /** Describes where the file is, such as `config.yaml on /dev/sdb1 (CORIUM)`. */
  readonly origin: string;
  /**
   * True for a Corium-specific file, which must contain a document. False for user-data, which may be meant for other
   * software.
   */
  readonly isOurs: boolean;
  readonly content: Result<Uint8Array, AppError>;
  /** The files in the `secrets/` directory next to it, by name. */
  readonly secrets?: ReadonlyMap<string, Secret>;
}

/**
 * The result of searching for a node's document. `notes` are log messages about sources without a document and about
 * unknown kernel arguments.
 */
export type DocumentSearchResult = { readonly notes: readonly string[] } &
  /** `looked` lists the searched locations that were empty, in addition to those in `notes`. */
  (
    | { readonly kind: "none"; readonly looked?: readonly string[] }
    | {
        readonly kind: "found";
        readonly text: string;
        /**
         * Where the document was found, such as `/etc/corium/config.yaml` or `corium.config=https://…`. URLs have no
         * query or password.
         */
        readonly origin: string;
        /** The checksum of `text`. */
        readonly sha256: string;
        /** Set if the source holds `text` in UTF-16, or inside gzip, base64 or MIME. */
        readonly isWrapped?: true;
        /** True if corium.config.sha256 pins the document, so that no other source may override it. */
        readonly pinned: boolean;
        /** The secrets found next to the document, by name, for the secret files that it references. */
        readonly secrets?: ReadonlyMap<string, Secret>;
      }
    /** `retryable` is true if the failure may be temporary, such as a network or server outage. */
    | { readonly kind: "failed"; readonly error: AppError; readonly retryable: boolean }
  );

export type FoundDocument = DocumentSearchResult & { readonly kind: "found" };

export interface DocumentOrigin {
  readonly origin: string;
  readonly isOurs: boolean;
}

/** Returns a note for each NoCloud file among `names` that is not read. `locate` describes where such a file is. */
export function listIgnoredSeedFileNotes(
  names: readonly string[],
  isCidata: boolean,
  locate: (name: string) => string,
): readonly string[] {
  const wrongLabel = "it is read only from a seed labeled CIDATA";
  const reasons = {
    ...(!isCidata && {
      "meta-data": `${wrongLabel}; set the host name with node.name in the document`,
      "network-config": `${wrongLabel}; set addresses with links in the document`,
    }),
    "vendor-data": "Corium does not run cloud-init",
  };
  return Object.entries(reasons)
    .filter(([name]) => names.includes(name))
    .map(([name, reason]) => `${locate(name)} is ignored because ${reason}`);
}

/**
 * Decides whether a source's bytes (`null` if absent) hold a document. Content meant for other software is skipped with
 * a note, but a Corium file without a document is a failure.
 */
export function evaluateDocumentSource(
  source: DocumentOrigin,
  bytes: Uint8Array | null,
  notes: string[],
): DocumentSearchResult {
  if (bytes === null) return { kind: "none", notes };
  const plain = unwrapUserData(bytes);
  if (!plain.ok) {
    const { code, message, hint } = plain.error;
    if (code === "no-configuration" && !source.isOurs) return skipSource(source, message, notes);
    return documentSearchFailure(source, appError("document", message, hint === undefined ? {} : { hint }), notes);
  }
  const found = evaluatePlainSource(source, plain.value, notes);
  return found.kind === "found" && found.sha256 !== sha256Of(bytes) ? { ...found, isWrapped: true } : found;
}

function evaluatePlainSource(source: DocumentOrigin, bytes: Uint8Array, notes: string[]): DocumentSearchResult {
  // UTF-32 and unmarked UTF-16 have NUL characters between the letters of a document's keys.
  const mustBeValid = source.isOurs || isMeantForCorium(decodeLossily(bytes).replace(/[\0\ufffd]/g, "")); // oxlint-disable-line no-control-regex
  const decoded = decodeUserText(bytes);
  if (!decoded.ok)
    return mustBeValid
      ? documentSearchFailure(source, decoded.error, notes)
      : skipSource(source, "the content is not text", notes);
  // A stored document is recognized by the checksum of its text as it was sent, including a UTF-8 byte order mark.
  const text = Buffer.from("\ufeff").equals(bytes.subarray(0, 3)) ? `\ufeff${decoded.value}` : decoded.value;
  if (text.trim() === "") return skipSource(source, "the content is empty", notes);
  const { findings } = parseDocument(text, { nowMs: 0 });
  const noConfiguration = findings.find(({ code }) => code === "no-configuration");
  if (noConfiguration !== undefined) {
    // A cloud-config for other software, or a template with only comments, must not hide lower-priority sources.
    const isForOthers = !source.isOurs || /^\ufeff?#cloud-config/.test(text) || isOnlyComments(text);
    if (isForOthers) return skipSource(source, noConfiguration.message, notes);
    const hint = noConfiguration.hint === undefined ? {} : { hint: noConfiguration.hint };
    return documentSearchFailure(source, appError("no-configuration", noConfiguration.message, hint), notes);
  }
  const syntaxError = findings.find(({ code }) => code === "not-yaml");
  if (syntaxError !== undefined && !mustBeValid)
    return skipSource(
      source,
      `the content is not YAML (line ${syntaxError.line ?? 1}) and has no corium: block`,
      notes,
    );
  return { kind: "found", text, origin: source.origin, sha256: sha256Of(text), pinned: false, notes };
}

/**
 * Merges the documents found on seed media into one result. Fails if they differ, because it is then unclear which one
 * was intended.
 */
export function selectSoleSeedDocument(
  found: readonly FoundDocument[],
  notes: readonly string[],
): DocumentSearchResult {
  const [first, ...others] = found;
  if (first === undefined) return { kind: "none", notes };
  const other = others.find((each) => !isSameDocument(first.text, each.text));
  const secrets = found.toReversed().flatMap((each) => [...(each.secrets ?? [])]);
  if (other === undefined) return secrets.length === 0 ? first : { ...first, secrets: new Map(secrets) };
  const error = appError(
    "conflict",
    `seed media contain two different documents: ${first.origin} and ${other.origin}`,
    {
      hint: "remove the one that is not meant for this machine",
    },
  );
  return { kind: "failed", error, retryable: false, notes };
}

/** Compares parsed content, because a cloud-config and a standalone document can hold the same configuration. */
function isSameDocument(a: string, b: string): boolean {
  if (a === b) return true;
  // Compare the raw data, because Secret objects hide their values and would always compare equal.
  const [left, right] = [a, b].map((text) => parseDocument(text, { nowMs: 0 }).raw);
  return left !== undefined && isDeepStrictEqual(left, right);
}

export function documentSearchFailure(
  { origin }: Pick<DocumentOrigin, "origin">,
  cause: AppError & { readonly retryable?: boolean },
  notes: readonly string[],
): DocumentSearchResult & { readonly kind: "failed" } {
  const error = appError("source", `failed to load the configuration from ${origin}`, { cause });
  return { kind: "failed", error, retryable: cause.retryable === true, notes };
}

function skipSource(
  { origin }: DocumentOrigin,
  why: string,
  notes: string[],
): DocumentSearchResult & { readonly kind: "none" } {
  notes.push(`skipped ${origin}: ${why}`);
  return { kind: "none", notes };
}

const isOnlyComments = (text: string): boolean =>
  text
    .replace(/^\ufeff/, "")
    .split("\n")
    .every((line) => /^\s*(?:#.*)?$/.test(line));

export function validateDocumentSourceKernelArgs(
  value: string | undefined,
  pin: string | undefined,
): AppError | undefined {
  if (pin !== undefined && !/^[0-9a-f]{64}$/.test(pin)) {
    return appError("argument", "corium.config.sha256 must be 64 hexadecimal digits");
  }
  if (value === undefined || value === "") {
    return pin === undefined ? undefined : appError("argument", "corium.config.sha256 is set without corium.config");
  }
  if (value.startsWith("http://") && pin === undefined) {
    return appError("argument", `corium.config=${redactUrl(value)} uses plain http without a checksum`, {
      hint: "use https, or pin the content with corium.config.sha256=",
    });
  }
  if (/^(?:https?:\/\/[^/]|medium:\/.|\/.)/.test(value)) return undefined;
  return appError("argument", `corium.config=${redactUrl(value)} is neither an absolute path nor an https URL`, {
    hint: "e.g. corium.config=/corium/node-1.yaml or corium.config=https://seed.example.net/node-1.yaml",
  });
}

/**
 * Adds a warning if a document fetched over plain http contains secrets, because anyone on the provisioning network
 * could read them.
 */
export function addHttpSecretsWarning(found: FoundDocument, notes: string[]): DocumentSearchResult {
  const secrets: string[] = [];
  const note = (path: string): string => (secrets.push(path), "");
  redactRawDocument(parseDocument(found.text, { nowMs: 0 }).raw, { mark: note });
  if (secrets.length > 0)
    notes.push(`${found.origin} was fetched over unencrypted http and contains secrets: ${secrets.join(", ")}`);
  return found;
}
