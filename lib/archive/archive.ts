/**
 * A backup as one file: a tar archive, encrypted with age, so that `age -d -i KEY FILE | tar x` opens it without us. Its members
 * are `manifest.json`, `k0s.tar.gz`, `corium.db`, `document.yaml`, and below `files/` the node's own files by their paths.
 */
import { createHash } from "node:crypto";
import { type AppError, fail } from "../core/app-error.ts";
import {
  type ByteRange,
  type ByteStream,
  type Payload,
  type SizedStream,
  StreamError,
  streamFailure,
} from "../core/byte-stream.ts";
import { parseJson } from "../core/json.ts";
import { err, ok, type Result } from "../core/result.ts";
import { sha256Of } from "../core/sha256.ts";
import { decrypt, encrypt, type Opener } from "./age.ts";
import { judgeFormat, judgeRelease, type Reader } from "./judge.ts";
import { inspectK0sArchive } from "./k0s-archive.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  type BackupContent,
  type BackupFacts,
  type Manifest,
  manifestSchema,
  MAX_BACKUP_BYTES,
  MAX_FILES_BYTES,
  type K0sSummary,
} from "./model.ts";
import { capped, collect, drain, streamOf, tap } from "./stream.ts";
import { type ReadEntry, readTar, writeTar } from "./tar-stream.ts";
import { BLOCK, FILE, fitsTar, tarBytes } from "./tar.ts";

const MANIFEST = "manifest.json";
const K0S = "k0s.tar.gz";
const DATABASE = "corium.db";
const DOCUMENT = "document.yaml";
const FILES = "files";

export interface Sealed extends SizedStream {
  readonly manifest: Manifest;
  /** Opens this one backup: a node has no operator's key, and yet has to read back what it wrote. */
  readonly opener: Opener;
}

/** The identity of a cluster, from the text of `pki/ca.crt`. */
export const clusterIdOf = (caCertificate: string): string => sha256Of(caCertificate.trim());

export const tooLarge = (sizeBytes: number) =>
  fail("backup-too-large", `a backup has at most ${MAX_BACKUP_BYTES} bytes, and this one has ${sizeBytes}`);

export const payloadOf = (bytes: Uint8Array): Payload => ({
  sizeBytes: bytes.length,
  sha256: sha256Of(bytes),
  read: () => streamOf(bytes),
});

const FILES_TOO_LARGE = `its document and node files have more than ${MAX_FILES_BYTES / 2 ** 20} MiB`;

/** Counts the header too, so that empty files are limited as well. */
const heldBytes = ({ name, sizeBytes }: { readonly name: string; readonly sizeBytes: number }): number =>
  name === K0S || name === DATABASE ? 0 : BLOCK + sizeBytes;

/** Nothing is read or encrypted until the returned stream is read. */
export async function sealBackup(
  facts: BackupFacts,
  content: BackupContent,
  recipients: readonly string[],
): Promise<Result<Sealed, AppError>> {
  if (recipients.length === 0) return fail("backup-key", "there is no key to encrypt it to");
  const member = (name: string, payload: Payload, mode = 0o600) => ({ name, type: FILE, mode, ...payload });
  const members = [
    member(K0S, content.k0s),
    member(DATABASE, content.database),
    member(DOCUMENT, payloadOf(Buffer.from(content.document))),
    ...content.files.map(({ path, mode, content: bytes }) => member(`${FILES}${path}`, payloadOf(bytes), mode)),
  ];
  const long = members.find(({ name }) => !fitsTar(name));
  if (long !== undefined) return fail("backup-name", `the name of ${long.name.slice(FILES.length)} is too long`);
  const digests = Object.fromEntries(members.map(({ name, sha256 }) => [name, sha256]));
  const manifest = { format: BACKUP_FORMAT, ...facts, digests };
  const all = [member(MANIFEST, payloadOf(Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`))), ...members];
  if (all.reduce((sum, each) => sum + heldBytes(each), 0) > MAX_FILES_BYTES) {
    return fail("backup-too-large", `the backup is too large: ${FILES_TOO_LARGE}`);
  }
  const chunks = writeTar(
    all.map((each) => ({ ...each, content: each.read() })),
    Date.parse(facts.at),
  );
  const sealed = await encrypt({ sizeBytes: tarBytes(all), chunks }, recipients);
  if (!sealed.ok) return sealed;
  const { sizeBytes } = sealed.value;
  return sizeBytes > MAX_BACKUP_BYTES ? tooLarge(sizeBytes) : ok({ ...sealed.value, manifest });
}

/**
 * Decrypts and validates a backup; `name` is what messages call it. With a `reader`, one that a newer release made is refused.
 * `error.code`: `backup-foreign`, `backup-cut`, `backup-changed`, `backup-key`, `backup-newer`, `backup-too-large`, or that of
 * the stream.
 */
export async function openBackup(
  file: { readonly name: string; readonly chunks: ByteStream },
  opener: Opener,
  reader?: Reader,
): Promise<Result<Backup, AppError>> {
  const opened = await unpackBackup(decrypt(capped(file.chunks, MAX_BACKUP_BYTES, TOO_LARGE), opener), reader);
  return opened.ok ? opened : err(withFileName(file.name, opened.error));
}

const TOO_LARGE = { code: "backup-too-large", message: `is too large: a backup has at most ${MAX_BACKUP_BYTES} bytes` };

/** `openBackup` for the maker of a backup, who has validated k0s's archive already: its digest shows that it is the same. */
export async function verifyCopy(
  file: { readonly name: string; readonly chunks: ByteStream },
  opener: Opener,
): Promise<Result<void, AppError>> {
  const plain = decrypt(capped(file.chunks, MAX_BACKUP_BYTES, TOO_LARGE), opener);
  const verified = await verifyMembers(plain, { inspectsK0s: false });
  return verified.ok ? ok(undefined) : err(withFileName(file.name, verified.error));
}

/** Puts the name before a message of `decrypt` or `unpackBackup`. Any other error has its subject already. */
export const withFileName = (name: string, error: AppError): AppError =>
  error.code.startsWith("backup-") ? { ...error, message: `${name} ${error.message}` } : error;

interface ScannedMember extends ByteRange {
  readonly name: string;
  readonly mode: number;
  readonly sha256: string;
  /** Absent for k0s's archive and the database. */
  readonly bytes?: Uint8Array;
  readonly summary?: Result<K0sSummary, AppError>;
}

async function scanMember(
  { name, mode, offset, sizeBytes, content }: ReadEntry,
  inspectsK0s: boolean,
): Promise<ScannedMember> {
  const hash = createHash("sha256");
  const unread = (): ByteStream => tap(content, (chunk) => hash.update(chunk));
  const found = {
    ...(name === K0S && inspectsK0s && { summary: await inspectK0sArchive(unread()) }),
    ...(name !== K0S && name !== DATABASE && { bytes: await collect(unread()) }),
  };
  await drain(unread());
  return { name, mode, offset, sizeBytes, sha256: hash.digest("hex"), ...found };
}

async function scanMembers(plain: ByteStream, inspectsK0s: boolean): Promise<readonly ScannedMember[]> {
  const members: ScannedMember[] = [];
  let held = 0;
  for await (const entry of readTar(plain)) {
    if (entry.type !== FILE) continue;
    if ((held += heldBytes(entry)) > MAX_FILES_BYTES || members.length > MAX_FILES_BYTES / BLOCK) {
      throw new StreamError({ code: "backup-too-large", message: `is too large: ${FILES_TOO_LARGE}` });
    }
    const member = await scanMember(entry, inspectsK0s);
    members.push(member);
    // The rest of a newer format may look quite different.
    const known = member.name === MANIFEST ? judgeFormat(jsonOf(member)) : ok(undefined);
    if (!known.ok) throw new StreamError(known.error);
  }
  return members;
}

const jsonOf = (member: ScannedMember | undefined): unknown => parseJson(new TextDecoder().decode(member?.bytes));

/** Compares every member with its digest in the manifest. */
async function verifyMembers(
  plain: ByteStream,
  { inspectsK0s, reader }: { readonly inspectsK0s: boolean; readonly reader?: Reader | undefined },
): Promise<Result<{ readonly manifest: Manifest; readonly byName: ReadonlyMap<string, ScannedMember> }, AppError>> {
  const scanned = await scanMembers(plain, inspectsK0s).then(ok, streamFailure);
  if (!scanned.ok) {
    return scanned.error.code === "tar" ? fail("backup-foreign", `is no backup: ${scanned.error.message}`) : scanned;
  }
  const byName = new Map(scanned.value.map((member) => [member.name, member]));
  const manifest = manifestSchema.safeParse(jsonOf(byName.get(MANIFEST))).data;
  if (manifest === undefined) return fail("backup-foreign", "is no backup: it holds no manifest of Corium's");
  const judged = reader === undefined ? ok(undefined) : judgeRelease(manifest, reader);
  if (!judged.ok) return judged;

  const members = scanned.value.filter(({ name }) => name !== MANIFEST);
  const other = members.find(({ name, sha256 }) => manifest.digests[name] !== sha256 || !isPlain(name));
  if (other !== undefined) return fail("backup-changed", `was changed: ${other.name} is not what its manifest says`);
  const missing = [K0S, DATABASE, DOCUMENT, ...Object.keys(manifest.digests)].find((name) => !byName.has(name));
  return missing === undefined
    ? ok({ manifest, byName })
    : fail("backup-changed", `was changed: ${missing} is missing`);
}

/** The second half of `openBackup`, for an archive that `decrypt` opened elsewhere. Messages go on from the file's name. */
export async function unpackBackup(plain: ByteStream, reader?: Reader): Promise<Result<Backup, AppError>> {
  const verified = await verifyMembers(plain, { inspectsK0s: true, reader });
  if (!verified.ok) return verified;
  const { manifest, byName } = verified.value;
  const [k0s, database, document] = [byName.get(K0S), byName.get(DATABASE), byName.get(DOCUMENT)?.bytes];
  if (k0s?.summary === undefined || database === undefined || document === undefined) {
    throw new Error("a verified backup has these members");
  }
  if (!k0s.summary.ok) return fail(k0s.summary.error.code, `can't be restored: ${k0s.summary.error.message}`);
  const { datastore } = k0s.summary.value;
  if (datastore !== manifest.datastore) {
    return fail(
      "backup-changed",
      `can't be restored: it holds ${datastore}, and its manifest says ${manifest.datastore}`,
    );
  }
  const files = [...byName.values()].flatMap(({ name, mode, bytes }) =>
    name.startsWith(`${FILES}/`) && bytes !== undefined
      ? [{ path: name.slice(FILES.length), mode, content: bytes }]
      : [],
  );
  return ok({
    manifest,
    k0s: { offset: k0s.offset, sizeBytes: k0s.sizeBytes, ...k0s.summary.value },
    database: { offset: database.offset, sizeBytes: database.sizeBytes },
    document: Buffer.from(document).toString(),
    files,
  });
}

const isPlain = (name: string): boolean => name.split("/").every((part) => !["", ".", ".."].includes(part));
