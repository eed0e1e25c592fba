/**
 * Searches for the node's document, starting with the most specific source. It reads files and at most one URL, and
 * changes nothing.
 */
import { basename, dirname } from "node:path";
import type { AppError } from "../../lib/core/app-error.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { appError, fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { convertCaFile } from "../values/ca-bundle.ts";
import { SMBIOS_SERIAL_PATH, listCloudInitWarnings } from "./cloud-init.ts";
import { findKernelArgumentValue, parseCmdline, warningsForUnknownKernelArguments } from "../kernel/cmdline.ts";
import { describeNetworkArgProblems } from "../kernel/network-args.ts";
import { describeMissingDocument } from "./search-hints.ts";
import {
  SECRETS_SUBDIRECTORY_NAME,
  isSecretName,
  encodeMediaSecretFile,
  maxSecretFileBytes,
  MAX_SECRET_FILES,
  validateSecretFile,
} from "../secrets/secret-files.ts";
import type {
  FoundDocument,
  DocumentOrigin,
  SeedScanResult,
  DocumentSearchResult,
  DocumentSearchContext,
} from "./source.ts";
import {
  selectSoleSeedDocument,
  validateDocumentSourceKernelArgs,
  documentSearchFailure,
  evaluateDocumentSource,
  listIgnoredSeedFileNotes,
  addHttpSecretsWarning,
} from "./source.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { decodeUserText } from "../../lib/core/text.ts";
import { redactUrl } from "../../lib/core/redact-url.ts";

/** The result of reading a source. The value is `null` if the source does not exist. */
type ReadResult = Result<Uint8Array | null, AppError & { readonly retryable?: boolean }>;

interface Candidate extends DocumentOrigin {
  read(): Promise<ReadResult>;
  /** Returns the message to show if the source does not exist. */
  missing?(): Promise<string | undefined>;
  /** The secrets that were found next to the document. */
  readonly secrets?: ReadonlyMap<string, Secret>;
}

type Search = (notes: string[]) => Promise<DocumentSearchResult>;

const MAX_BYTES = 1024 * 1024;
const AWAITING_DOCUMENT_NOTE =
  "the boot media tell this node to wait for cctl, so seeds, corium.config= and an embedded document are ignored";
/** If the image includes cloud-init, Corium lets it read the seed media and uses its merged result. */
export const CLOUD_INIT_PATH = "/usr/bin/cloud-init";
/**
 * The merged cloud-config that cloud-init writes. cloud-init has already applied everything in it except the `corium`
 * block.
 */
export const CLOUD_INIT_MERGED_CONFIG_PATH = "/var/lib/cloud/instance/cloud-config.txt";

/**
 * Returns the first source that holds a Corium document. Any failure other than absence stops the search, so that an
 * unreachable configuration never silently falls back to a default.
 */
export async function findDocument(host: Host, context: DocumentSearchContext): Promise<DocumentSearchResult> {
  const { paths, boot, cmdline } = context;
  const list = parseCmdline(cmdline);
  const notes: string[] = [...warningsForUnknownKernelArguments(list), ...describeNetworkArgProblems(cmdline)];
  // The operator of such media approves a plan first, so a forgotten seed or a baked document must not start anything.
  const marker = await host.files.stat(paths.awaitDocument);
  if (!marker.ok) return documentSearchFailure({ origin: paths.awaitDocument }, marker.error, notes);
  if (marker.value !== null) {
    const own = await tryCandidate(fileCandidate(host, paths.config, true), notes);
    return own.kind === "none" ? { ...own, looked: [AWAITING_DOCUMENT_NOTE] } : own;
  }
  const value = findKernelArgumentValue(list, "corium.config");
  const pin = findKernelArgumentValue(list, "corium.config.sha256")?.toLowerCase();
  const argumentError = validateDocumentSourceKernelArgs(value, pin);
  if (argumentError !== undefined) return { kind: "failed", error: argumentError, retryable: false, notes };
  const argument: Candidate | undefined =
    value === undefined || value === ""
      ? undefined
      : {
          origin: `corium.config=${redactUrl(value)}`,
          isOurs: true,
          read: () =>
            readArgument(host, value, findKernelArgumentValue(list, "corium.config.ca"), pin !== undefined, boot),
        };
  const search =
    (candidate: Candidate): Search =>
    (notesOut) =>
      tryCandidate(candidate, notesOut);
  const seed: Search = (notesOut) => findSeed(host, context, notesOut);
  const before = [search(fileCandidate(host, paths.config, true)), seed];
  if (argument !== undefined && pin !== undefined) return findPinned(argument, pin, before, notes);
  const searched: string[] = [];
  for (const [at, each] of before.entries()) {
    const found = await each(notes);
    if (found.kind === "found" && context.areShadowedUnnamed !== true)
      await noteShadowed(found, before.slice(at + 1), argument, notes);
    if (found.kind !== "none") return found;
    searched.push(...(found.looked ?? []));
  }
  // An empty argument is an error only after the higher-priority sources were tried. The argument is copied to the
  // installed system, where a manually supplied document must still work.
  if (value === "") {
    const error = appError("argument", "corium.config= has no value on the kernel command line", {
      hint: "set a value (check for an unset template variable), or remove the argument",
    });
    return { kind: "failed", error, retryable: false, notes };
  }
  const named = argument === undefined ? undefined : await tryCandidate(argument, notes);
  if (named !== undefined && named.kind !== "none") return named;
  if (named === undefined) searched.push("corium.config= is not on the kernel command line");
  const baked = await tryCandidate(fileCandidate(host, paths.bakedConfig, true), notes);
  return baked.kind === "none" ? { ...baked, looked: [...searched, ...(baked.looked ?? [])] } : baked;
}

/**
 * Adds a note for each lower-priority source that is ignored, such as a forgotten USB drive or a leftover kernel
 * argument. A URL is never fetched just for this.
 */
async function noteShadowed(
  found: FoundDocument,
  others: readonly Search[],
  argument: Candidate | undefined,
  notes: string[],
): Promise<void> {
  const origins: string[] = [];
  for (const search of others) {
    const shadowed = await search([]);
    if (shadowed.kind === "found" && shadowed.sha256 !== found.sha256) origins.push(shadowed.origin);
  }
  if (argument !== undefined) origins.push(argument.origin);
  notes.push(...origins.map((origin) => `${origin} is ignored: ${found.origin} takes precedence`));
}

/**
 * Searches the seed media, the second source in priority. All seeds must agree, and an unreadable one is a failure
 * because it might disagree.
 */
async function findSeed(host: Host, context: DocumentSearchContext, notes: string[]): Promise<DocumentSearchResult> {
  const cloudInit = await host.files.stat(CLOUD_INIT_PATH);
  if (!cloudInit.ok) return documentSearchFailure({ origin: CLOUD_INIT_PATH }, cloudInit.error, notes);
  if (cloudInit.value !== null) return tryCandidate(fileCandidate(host, CLOUD_INIT_MERGED_CONFIG_PATH, false), notes);
  const serial = await host.files.readText(SMBIOS_SERIAL_PATH, { maxBytes: 4096 });
  notes.push(...listCloudInitWarnings(parseCmdline(context.cmdline), serial.ok ? serial.value : ""));
  const directory = context.boot?.medium?.mountPoint;
  if (directory !== undefined) await noteUnusedFiles(host, directory, notes);
  const onBootMedium =
    directory === undefined
      ? []
      : await Promise.all([
          withSecretsFromMedia(host, fileCandidate(host, `${directory}/config.yaml`, true), directory),
          withSecretsFromMedia(host, fileCandidate(host, `${directory}/user-data`, false), directory),
        ]);
  const seeds = (await context.readSeeds?.()) ?? ok<SeedScanResult>({ files: [], notes: [] });
  if (!seeds.ok) return documentSearchFailure({ origin: "seed media" }, seeds.error, notes);
  notes.push(...seeds.value.notes);
  const onOtherMedia = seeds.value.files.map((file): Candidate => ({
    ...file,
    read: () => Promise.resolve(file.content),
  }));
  const foundSeeds: FoundDocument[] = [];
  for (const candidate of [...onBootMedium, ...onOtherMedia]) {
    const found = await tryCandidate(candidate, notes);
    if (found.kind === "failed") return found;
    if (found.kind === "found") foundSeeds.push(found);
  }
  const agreed = selectSoleSeedDocument(foundSeeds, notes);
  if (agreed.kind !== "none") return agreed;
  const bootMediaNote =
    directory === undefined ? undefined : await describeMissingFiles(host, directory, ["config.yaml", "user-data"]);
  const passed = seeds.value.passed ?? [];
  const hasSeeds = seeds.value.files.length + seeds.value.notes.length + passed.length > 0;
  const otherMediaNotes = hasSeeds ? passed : ["no USB drive or disc with a filesystem is attached"];
  return { ...agreed, looked: [...(bootMediaNote === undefined ? [] : [bootMediaNote]), ...otherMediaNotes] };
}

async function describeMissingFiles(
  host: Host,
  directory: string,
  names: readonly [string, ...string[]],
): Promise<string | undefined> {
  const listed = await host.files.list(directory);
  return describeMissingDocument(directory, listed.ok ? listed.value : [], names);
}

async function noteUnusedFiles(host: Host, directory: string, notes: string[]): Promise<void> {
  const names = await host.files.list(directory);
  if (names.ok) notes.push(...listIgnoredSeedFileNotes(names.value, false, (name) => `${directory}/${name}`));
}

/**
 * Reads the document pinned by `corium.config.sha256`. If another source holds a different document, the search fails
 * instead of choosing one.
 */
async function findPinned(
  argument: Candidate,
  pin: string,
  others: readonly Search[],
  notes: string[],
): Promise<DocumentSearchResult> {
  const read = await argument.read();
  if (!read.ok) return documentSearchFailure(argument, read.error, notes);
  const sha256 = sha256Of(read.value ?? new Uint8Array());
  if (sha256 !== pin) {
    const error = appError("sha256", `the document at ${argument.origin} does not match corium.config.sha256`, {
      details: [`expected ${pin}`, `got ${sha256}`],
      hint: "either the document has changed or corium.config.sha256 is out of date",
    });
    return { kind: "failed", error, retryable: false, notes };
  }
  const found = evaluateDocumentSource(argument, read.value, notes);
  if (found.kind === "failed") return found;
  // The pin is that of the file as it is served, but an installation stores the document without its wrapping.
  const documentSha256 = found.kind === "found" ? found.sha256 : pin;
  for (const search of others) {
    const other = await search(notes);
    if (other.kind === "failed") return other;
    if (other.kind === "none" || other.sha256 === documentSha256) continue;
    const error = appError(
      "conflict",
      `${argument.origin} is pinned by its checksum, but ${other.origin} holds a different document`,
      {
        hint: `remove either ${other.origin} or the corium.config kernel arguments`,
      },
    );
    return { kind: "failed", error, retryable: false, notes };
  }
  if (found.kind !== "found") return found;
  const pinned: FoundDocument = { ...found, pinned: true };
  return argument.origin.startsWith("corium.config=http://") ? addHttpSecretsWarning(pinned, notes) : pinned;
}

async function tryCandidate(candidate: Candidate, notes: string[]): Promise<DocumentSearchResult> {
  const read = await candidate.read();
  if (!read.ok) return documentSearchFailure(candidate, read.error, notes);
  const missing = read.value === null ? await candidate.missing?.() : undefined;
  if (missing !== undefined) return { kind: "none", notes, looked: [missing] };
  const found = evaluateDocumentSource(candidate, read.value, notes);
  const { secrets } = candidate;
  return found.kind === "found" && secrets !== undefined ? { ...found, secrets } : found;
}

/**
 * Attaches the secret files stored next to a document. An unreadable secret is skipped here, and reported by name when
 * something needs it.
 */
async function withSecretsFromMedia(host: Host, candidate: Candidate, directory: string): Promise<Candidate> {
  const listed = await host.files.list(`${directory}/${SECRETS_SUBDIRECTORY_NAME}`);
  const secrets = new Map<string, Secret>();
  for (const file of listed.ok ? listed.value.filter(isSecretName).slice(0, MAX_SECRET_FILES) : []) {
    const path = `${directory}/${SECRETS_SUBDIRECTORY_NAME}/${file}`;
    const read = await host.files.read(path, { maxBytes: maxSecretFileBytes(file) });
    if (!read.ok) continue;
    const [name, text] = encodeMediaSecretFile(file, read.value);
    if (validateSecretFile(name, text) === undefined) secrets.set(name, new Secret(name, text));
  }
  return secrets.size === 0 ? candidate : { ...candidate, secrets };
}

function fileCandidate(host: Host, path: string, isOurs: boolean): Candidate {
  const missing = (): Promise<string | undefined> => describeMissingFiles(host, dirname(path), [basename(path)]);
  return { origin: path, isOurs, read: () => readFile(host, path), missing };
}

async function readFile(host: Host, path: string): Promise<ReadResult> {
  const read = await host.files.read(path, { maxBytes: MAX_BYTES });
  if (read.ok) return read;
  return read.error.code === "ENOENT" || read.error.code === "ENOTDIR" ? ok(null) : read;
}

async function readArgument(
  host: Host,
  value: string,
  caPath: string | undefined,
  isPinned: boolean,
  boot: BootFacts | undefined,
): Promise<ReadResult> {
  if (!/^https?:/.test(value)) return readArgumentFile(host, value, boot);
  const trust = caPath === undefined ? undefined : await readCaFile(host, caPath, boot);
  if (trust?.ok === false) return trust;
  const pem = trust === undefined ? {} : { trust: trust.value ?? "" };
  const request = { url: value, timeoutMs: 30_000, maxBytes: MAX_BYTES, isPinned, ...pem };
  const response = await host.http(request);
  if (!response.ok) {
    const retryable = ["dns", "refused", "timeout", "protocol", "tls-not-yet-valid"].includes(response.error.code);
    return { ok: false, error: { ...response.error, retryable } };
  }
  const { status, body } = response.value;
  if (status === 200) return ok(body);
  const retryable = status === 408 || status === 429 || status >= 500;
  return {
    ok: false,
    error: { ...appError("http-status", `the server responded with HTTP status ${status}`), retryable },
  };
}

/**
 * Reads the PEM certificates from the file named by `corium.config.ca=`. Returns undefined if the argument is not set,
 * and fails if the file does not exist.
 */
export async function readConfigCaFromCmdline(
  host: Host,
  { boot, cmdline }: Pick<DocumentSearchContext, "boot" | "cmdline">,
): Promise<Result<string | undefined, AppError>> {
  const value = findKernelArgumentValue(parseCmdline(cmdline), "corium.config.ca");
  if (value === undefined || value === "") return ok(undefined);
  return readCaFile(host, value, boot);
}

/** Reads a CA file, which may have the same forms as `trust.certificates`. The value is undefined if the file is not text. */
async function readCaFile(
  host: Host,
  value: string,
  boot: BootFacts | undefined,
): Promise<Result<string | undefined, AppError>> {
  const read = await readArgumentFile(host, value, boot);
  if (!read.ok) return read;
  const text = read.value === null ? undefined : decodeUserText(read.value);
  return ok(text?.ok === true ? text.value && convertCaFile(text.value) : undefined);
}

/**
 * Reads a file named on the kernel command line, trying the boot media too. A missing file is a failure because it was
 * explicitly requested.
 */
async function readArgumentFile(host: Host, value: string, boot: BootFacts | undefined): Promise<ReadResult> {
  const medium = boot?.medium?.mountPoint;
  const pathOnMedia = /^medium:(\/.*)$/.exec(value)?.[1];
  const candidatePaths = pathOnMedia === undefined ? [value] : [];
  if (medium !== undefined) candidatePaths.push(`${medium}${pathOnMedia ?? value}`);
  for (const path of candidatePaths) {
    const read = await readFile(host, path);
    if (!read.ok || read.value !== null) return read;
  }
  if (candidatePaths.length === 0) return fail("no-medium", "this system was not started from boot media");
  return fail("ENOENT", `file not found: ${candidatePaths.join(" or ")}`);
}
