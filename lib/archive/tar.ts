/**
 * Implements the ustar format (POSIX, pax(1)). Bun's built-in archive support has no file modes, and unpacked secrets
 * must stay private.
 */

export const [FILE, DIRECTORY] = ["0", "5"];

export interface Header {
  readonly name: string;
  /** The tar type flag, such as `TAR_TYPE_FILE` or `TAR_TYPE_DIRECTORY`. */
  readonly type: string;
  readonly mode: number;
  readonly sizeBytes: number;
}

export interface Member {
  readonly name: string;
  readonly mode: number;
  readonly content: Uint8Array;
}

export const BLOCK = 512;
/** Each of these constants is the offset and length of a field in the tar header. */
const NAME = [0, 100] as const;
const MODE = [100, 8] as const;
const SIZE = [124, 12] as const;
const MTIME = [136, 12] as const;
const CHECKSUM = [148, 8] as const;
const PREFIX = [345, 155] as const;
const TYPE_OFFSET = 156;
const MAGIC_OFFSET = 257;

type Field = readonly [number, number];

export const paddingOf = (sizeBytes: number): Uint8Array => new Uint8Array((BLOCK - (sizeBytes % BLOCK)) % BLOCK);

/** Splits a path into the ustar prefix and name fields. Returns undefined if the path does not fit. */
function splitUstarName(name: string): readonly [string, string] | undefined {
  if (Buffer.byteLength(name) <= NAME[1]) return ["", name];
  const at = name.lastIndexOf("/");
  const [directory, last] = [name.slice(0, at), name.slice(at + 1)];
  return at > 0 && Buffer.byteLength(directory) <= PREFIX[1] && Buffer.byteLength(last) <= NAME[1]
    ? [directory, last]
    : undefined;
}

export const fitsTar = (name: string): boolean => splitUstarName(name) !== undefined;

/** The checksum counts its own field as spaces. */
const computeChecksum = (block: Uint8Array): number =>
  block.reduce((sum, byte, at) => sum + (at >= CHECKSUM[0] && at < CHECKSUM[0] + CHECKSUM[1] ? 0x20 : byte), 0);

/** A name that does not fit into the header goes into a pax header before it. */
export function renderHeader(header: Header, mtimeMs: number): Uint8Array {
  const names = splitUstarName(header.name);
  if (names === undefined) {
    // A pax record starts with its own length, and that length includes its own digits.
    const rest = ` path=${header.name}\n`;
    const restBytes = Buffer.byteLength(rest);
    const record = Buffer.from(`${restBytes + String(restBytes + String(restBytes).length).length}${rest}`);
    const pax = renderHeader({ name: "pax", type: "x", mode: 0o600, sizeBytes: record.length }, mtimeMs);
    return Buffer.concat([pax, record, paddingOf(record.length), renderHeader({ ...header, name: "long" }, mtimeMs)]);
  }
  const block = Buffer.alloc(BLOCK);
  const put = ([offset, length]: Field, value: number): void =>
    void block.write(value.toString(8).padStart(length - 1, "0"), offset);
  block.write(names[0], PREFIX[0]);
  block.write(names[1], NAME[0]);
  put(MODE, header.mode);
  put(SIZE, header.sizeBytes);
  put(MTIME, Math.floor(mtimeMs / 1000));
  block.write(header.type, TYPE_OFFSET);
  block.write("ustar\u000000", MAGIC_OFFSET);
  put(CHECKSUM, computeChecksum(block));
  return block;
}

/** Returns undefined for a block that is not a valid header. */
export function parseHeader(bytes: Uint8Array): Header | undefined {
  const block = Buffer.from(bytes.buffer, bytes.byteOffset, BLOCK);
  const text = ([offset, length]: Field): string =>
    block.toString("utf8", offset, offset + length).split("\0")[0] ?? "";
  const number = (field: Field): number => Number.parseInt(text(field), 8);
  const magic = text([MAGIC_OFFSET, 6]);
  if (!magic.startsWith("ustar") || !(number(SIZE) >= 0) || number(CHECKSUM) !== computeChecksum(block))
    return undefined;
  // GNU tar, whose magic string ends with a space, stores other fields where ustar stores the prefix.
  const prefix = magic === "ustar" ? text(PREFIX) : "";
  const type = text([TYPE_OFFSET, 1]) || FILE;
  return {
    name: prefix === "" ? text(NAME) : `${prefix}/${text(NAME)}`,
    type,
    mode: number(MODE) & 0o777,
    sizeBytes: type === DIRECTORY ? 0 : number(SIZE),
  };
}

/** Returns the fields that the records of a pax header override. */
export function parsePax(records: string): Partial<Header> {
  const name = /(?:^|\n)\d+ path=([^\n]*)\n/.exec(records)?.[1];
  const size = /(?:^|\n)\d+ size=(\d+)\n/.exec(records)?.[1];
  return { ...(name !== undefined && { name }), ...(size !== undefined && { sizeBytes: Number(size) }) };
}

/** Returns the size of a tar archive that contains these files. */
export const tarBytes = (headers: readonly Header[]): number =>
  headers.reduce(
    (sum, header) => sum + renderHeader(header, 0).length + header.sizeBytes + paddingOf(header.sizeBytes).length,
    2 * BLOCK,
  );

/** Packs a small archive in memory. */
export function packTar(members: readonly Member[], mtimeMs: number): Uint8Array {
  const parts = members.flatMap(({ name, mode, content }) => [
    renderHeader({ name, mode, type: FILE, sizeBytes: content.length }, mtimeMs),
    content,
    paddingOf(content.length),
  ]);
  return Buffer.concat([...parts, new Uint8Array(2 * BLOCK)]);
}

/**
 * Unpacks a tar archive in memory and returns only its regular files. Returns undefined if the archive is invalid or
 * incomplete.
 */
export function unpackTar(archive: Uint8Array): readonly Member[] | undefined {
  const members: Member[] = [];
  for (let at = 0; at + BLOCK <= archive.length;) {
    if (archive[at] === 0) return members;
    const header = parseHeader(archive.subarray(at));
    if (header === undefined) return undefined;
    const { name, mode, type, sizeBytes } = header;
    if (type === FILE) members.push({ name, mode, content: archive.subarray(at + BLOCK, at + BLOCK + sizeBytes) });
    at += BLOCK + sizeBytes + paddingOf(sizeBytes).length;
  }
  return undefined;
}
