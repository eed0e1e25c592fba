/** The ustar format (POSIX, pax(1)). Bun's own archives know no modes, and what is unpacked must stay private. */

export const [FILE, DIRECTORY] = ["0", "5"];

export interface Header {
  readonly name: string;
  /** The type flag: `FILE`, `DIRECTORY` or another. */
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
/** Offset and length in a header. */
const NAME = [0, 100] as const;
const MODE = [100, 8] as const;
const SIZE = [124, 12] as const;
const MTIME = [136, 12] as const;
const CHECKSUM = [148, 8] as const;
const PREFIX = [345, 155] as const;
const KIND_AT = 156;
const MAGIC_AT = 257;

type Field = readonly [number, number];

export const paddingOf = (sizeBytes: number): Uint8Array => new Uint8Array((BLOCK - (sizeBytes % BLOCK)) % BLOCK);

/** Prefix and name; undefined where the two fields can't hold it. */
function split(name: string): readonly [string, string] | undefined {
  if (Buffer.byteLength(name) <= NAME[1]) return ["", name];
  const at = name.lastIndexOf("/");
  const [folder, last] = [name.slice(0, at), name.slice(at + 1)];
  return at > 0 && Buffer.byteLength(folder) <= PREFIX[1] && Buffer.byteLength(last) <= NAME[1]
    ? [folder, last]
    : undefined;
}

export const fitsTar = (name: string): boolean => split(name) !== undefined;

/** The checksum counts its own field as spaces. */
const checksumOf = (block: Uint8Array): number =>
  block.reduce((sum, byte, at) => sum + (at >= CHECKSUM[0] && at < CHECKSUM[0] + CHECKSUM[1] ? 0x20 : byte), 0);

/** A name that does not fit into the header goes into a pax header before it. */
export function renderHeader(header: Header, mtimeMs: number): Uint8Array {
  const names = split(header.name);
  if (names === undefined) {
    // A record begins with its own length, which includes those digits.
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
  block.write(header.type, KIND_AT);
  block.write("ustar\u000000", MAGIC_AT);
  put(CHECKSUM, checksumOf(block));
  return block;
}

/** Returns undefined for a block that is not a valid header. */
export function parseHeader(bytes: Uint8Array): Header | undefined {
  const block = Buffer.from(bytes.buffer, bytes.byteOffset, BLOCK);
  const text = ([offset, length]: Field): string =>
    block.toString("utf8", offset, offset + length).split("\0")[0] ?? "";
  const number = (field: Field): number => Number.parseInt(text(field), 8);
  const magic = text([MAGIC_AT, 6]);
  if (!magic.startsWith("ustar") || !(number(SIZE) >= 0) || number(CHECKSUM) !== checksumOf(block)) return undefined;
  // GNU tar, whose magic ends with a space, has other fields in the place of the prefix.
  const prefix = magic === "ustar" ? text(PREFIX) : "";
  const type = text([KIND_AT, 1]) || FILE;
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

/** The length of the archive that holds these files. */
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

/** Undefined for anything but a whole archive. Members that are no plain files are left out. */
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
