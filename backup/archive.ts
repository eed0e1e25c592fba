/**
 * A backup as one file: a tar archive, encrypted with age, so that `age -d -i KEY FILE | tar x` opens it without us. Its members
 * are `manifest.json`, `k0s.tar.gz`, `corium.db`, `document.yaml`, and below `files/` the node's own files by their paths.
 */
import { type AppError, fail } from "../kit/app-error.ts";
import { parseJson } from "../kit/json.ts";
import { err, ok, type Result } from "../kit/result.ts";
import { sha256Of } from "../kit/sha256.ts";
import { decrypt, encrypt, type Opener } from "./age.ts";
import { judgeFormat, judgeRelease, type Reader } from "./judge.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  type BackupContent,
  type BackupFacts,
  type Manifest,
  manifestSchema,
  MAX_BACKUP_BYTES,
} from "./model.ts";
import { fitsTar, type Member, packTar, unpackTar } from "./tar.ts";

const MANIFEST = "manifest.json";
const K0S = "k0s.tar.gz";
const DATABASE = "corium.db";
const DOCUMENT = "document.yaml";
const FILES = "files";

export interface Sealed {
  readonly bytes: Uint8Array;
  readonly manifest: Manifest;
  /** Opens this one backup: a node has no operator's key, and yet has to read back what it wrote. */
  readonly opener: Opener;
}

/** The identity of a cluster, from the text of `pki/ca.crt`. */
export const clusterIdOf = (caCertificate: string): string => sha256Of(caCertificate.trim());

export const tooLarge = (sizeBytes: number) =>
  fail("backup-too-large", `a backup has at most ${MAX_BACKUP_BYTES} bytes, and this one has ${sizeBytes}`);

export async function sealBackup(
  facts: BackupFacts,
  content: BackupContent,
  recipients: readonly string[],
): Promise<Result<Sealed, AppError>> {
  if (recipients.length === 0) return fail("backup-key", "there is no key to encrypt it to");
  const own = (name: string, bytes: Uint8Array): Member => ({ name, mode: 0o600, content: bytes });
  const members = [
    own(K0S, content.k0s),
    own(DATABASE, content.database),
    own(DOCUMENT, Buffer.from(content.document)),
    ...content.files.map(({ path, mode, content: bytes }) => ({ name: `${FILES}${path}`, mode, content: bytes })),
  ];
  const long = members.find(({ name }) => !fitsTar(name));
  if (long !== undefined) return fail("backup-name", `the name of ${long.name.slice(FILES.length)} is too long`);
  const digests = Object.fromEntries(members.map((member) => [member.name, sha256Of(member.content)]));
  const manifest = { format: BACKUP_FORMAT, ...facts, digests };
  const described = own(MANIFEST, Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`));
  const sealed = await encrypt(packTar([described, ...members], Date.parse(facts.at)), recipients);
  if (!sealed.ok) return sealed;
  const { length } = sealed.value.bytes;
  return length > MAX_BACKUP_BYTES ? tooLarge(length) : ok({ ...sealed.value, manifest });
}

/**
 * Opens and judges it; `name` is what messages call it. With a `reader`, one that a newer release made is refused.
 * `error.code`: `backup-foreign`, `backup-cut`, `backup-changed`, `backup-key`, `backup-newer`.
 */
export async function openBackup(
  file: { readonly name: string; readonly bytes: Uint8Array },
  opener: Opener,
  reader?: Reader,
): Promise<Result<Backup, AppError>> {
  const plain = await decrypt(file.bytes, opener);
  const opened = plain.ok ? unpackBackup(plain.value, reader) : plain;
  return opened.ok ? opened : err({ ...opened.error, message: `${file.name} ${opened.error.message}` });
}

/** The second half of `openBackup`, for an archive that `decrypt` opened elsewhere. Messages go on from the file's name. */
export function unpackBackup(plain: Uint8Array, reader?: Reader): Result<Backup, AppError> {
  const all = unpackTar(plain) ?? [];
  const find = (name: string): Uint8Array | undefined => all.find((member) => member.name === name)?.content;
  const said = parseJson(new TextDecoder().decode(find(MANIFEST)));
  const known = judgeFormat(said);
  if (!known.ok) return known;
  const manifest = manifestSchema.safeParse(said).data;
  if (manifest === undefined) return fail("backup-foreign", "is no backup: it holds no manifest of Corium's");
  const judged = reader === undefined ? ok(undefined) : judgeRelease(manifest, reader);
  if (!judged.ok) return judged;

  const members = all.filter(({ name }) => name !== MANIFEST);
  const other = members.find(({ name, content }) => manifest.digests[name] !== sha256Of(content) || !isPlain(name));
  if (other !== undefined) return fail("backup-changed", `was changed: ${other.name} is not what its manifest says`);
  const [k0s, database, document] = [find(K0S), find(DATABASE), find(DOCUMENT)];
  const missing = [K0S, DATABASE, DOCUMENT, ...Object.keys(manifest.digests)].find((name) => find(name) === undefined);
  if (k0s === undefined || database === undefined || document === undefined || missing !== undefined) {
    return fail("backup-changed", `was changed: ${missing} is missing`);
  }
  const files = members
    .filter(({ name }) => name.startsWith(`${FILES}/`))
    .map(({ name, mode, content }) => ({ path: name.slice(FILES.length), mode, content }));
  return ok({ manifest, k0s, database, document: Buffer.from(document).toString(), files });
}

const isPlain = (name: string): boolean => name.split("/").every((part) => !["", ".", ".."].includes(part));
