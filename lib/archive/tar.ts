/**
 * Implements the ustar format (POSIX, pax(1)). Bun's built-in archive support has no file modes, and unpacked secrets
 * must stay private.
 */

export const [TAR_TYPE_FILE, TAR_TYPE_SYMLINK, TAR_TYPE_DIRECTORY] = ["0", "2", "5"];

export interface TarHeader {
  readonly name: string;
  /** The tar type flag, such as `TAR_TYPE_FILE` or `TAR_TYPE_DIRECTORY`. */
  readonly type: string;
  readonly mode: number;
  readonly sizeBytes: number;
  /** The target of a link. */
  readonly linkName?: string;
}

export interface InMemoryTarFile {
  readonly name: string;
  readonly mode: number;
  readonly content: Uint8Array;
}

export const TAR_BLOCK_BYTES = 512;
/** Each of these constants is the offset and length of a field in the tar header. */
const NAME = [0, 100] as const;
const MODE = [100, 8] as const;
const SIZE = [124, 12] as const;
const MTIME = [136, 12] as const;
const CHECKSUM = [148, 8] as const;
const LINK_NAME = [157, 100] as const;
const PREFIX = [345, 155] as const;
const TYPE_OFFSET = 156;
const MAGIC_OFFSET = 257;

type Field = readonly [number, number];

export const createTarPadding = (sizeBytes: number): Uint8Array =>
  new Uint8Array((TAR_BLOCK_BYTES - (sizeBytes % TAR_BLOCK_BYTES)) % TAR_BLOCK_BYTES);

/** Splits a path into the ustar prefix and name fields. Returns undefined if the path does not fit. */
function splitUstarName(name: string): readonly [string, string] | undefined {
  if (Buffer.byteLength(name) <= NAME[1]) return ["", name];
  const at = name.lastIndexOf("/");
  const [directory, last] = [name.slice(0, at), name.slice(at + 1)];
  return at > 0 && Buffer.byteLength(directory) <= PREFIX[1] && Buffer.byteLength(last) <= NAME[1]
    ? [directory, last]
    : undefined;
}

export const fitsUstarNameFields = (name: string): boolean => splitUstarName(name) !== undefined;

/** The checksum counts its own field as spaces. */
const computeChecksum = (block: Uint8Array): number =>
  block.reduce((sum, byte, at) => sum + (at >= CHECKSUM[0] && at < CHECKSUM[0] + CHECKSUM[1] ? 0x20 : byte), 0);

/** A name that does not fit into the header goes into a pax header before it. */
export function renderTarHeader(header: TarHeader, mtimeMs: number): Uint8Array {
  const names = splitUstarName(header.name);
  if (names === undefined) {
    // A pax record starts with its own length, and that length includes its own digits.
    const rest = ` path=${header.name}\n`;
    const restBytes = Buffer.byteLength(rest);
    const record = Buffer.from(`${restBytes + String(restBytes + String(restBytes).length).length}${rest}`);
    const pax = renderTarHeader({ name: "pax", type: "x", mode: 0o600, sizeBytes: record.length }, mtimeMs);
    return Buffer.concat([
      pax,
      record,
      createTarPadding(record.length),
      renderTarHeader({ ...header, name: "long" }, mtimeMs),
    ]);
  }
  const block = Buffer.alloc(TAR_BLOCK_BYTES);
  const put = ([offset, length]: Field, value: number): void =>
    void block.write(value.toString(8).padStart(length - 1, "0"), offset);
  block.write(names[0], PREFIX[0]);
  block.write(names[1], NAME[0]);
  put(MODE, header.mode);
  put(SIZE, header.sizeBytes);
  put(MTIME, Math.floor(mtimeMs / 1000));
  block.write(header.type, TYPE_OFFSET);
  block.write(header.linkName ?? "", ...LINK_NAME);
  block.write("ustar\u000000", MAGIC_OFFSET);
  put(CHECKSUM, computeChecksum(block));
  return block;
}

/** Returns undefined for a block that is not a valid header. */
export function parseTarHeader(bytes: Uint8Array): TarHeader | undefined {
  const block = Buffer.from(bytes.buffer, bytes.byteOffset, TAR_BLOCK_BYTES);
  const text = ([offset, length]: Field): string =>
    block.toString("utf8", offset, offset + length).split("\0")[0] ?? "";
  const number = (field: Field): number => Number.parseInt(text(field), 8);
  const magic = text([MAGIC_OFFSET, 6]);
  // GNU tar writes a size of 8 GiB or more as a binary number, and marks it with the first byte.
  const sizeBytes = block[SIZE[0]] === 0x80 ? Number(block.readBigUInt64BE(SIZE[0] + 4)) : number(SIZE);
  // The format that came before ustar has no magic string.
  const isKnownFormat = magic === "" || magic.startsWith("ustar");
  if (!isKnownFormat || !(sizeBytes >= 0) || number(CHECKSUM) !== computeChecksum(block)) return undefined;
  // GNU tar, whose magic string ends with a space, stores other fields where ustar stores the prefix.
  const prefix = magic === "ustar" ? text(PREFIX) : "";
  const type = text([TYPE_OFFSET, 1]) || TAR_TYPE_FILE;
  return {
    name: prefix === "" ? text(NAME) : `${prefix}/${text(NAME)}`,
    type,
    mode: number(MODE) & 0o777,
    sizeBytes: type === TAR_TYPE_DIRECTORY ? 0 : sizeBytes,
    ...(text(LINK_NAME) !== "" && { linkName: text(LINK_NAME) }),
  };
}

/** Returns the fields that the records of a pax header override. A record's length ends it, because values can contain newlines. */
export function parsePaxRecords(records: Buffer): Partial<TarHeader> {
  const fields = new Map<string, string>();
  for (let at = 0, length = 1; length > 0 && at < records.length; at += length) {
    length = Number.parseInt(records.toString("latin1", at, at + 20), 10);
    const [, key = "", value = ""] = /^\d+ ([^=]+)=(.*)\n$/s.exec(records.toString("utf8", at, at + length)) ?? [];
    fields.set(key, value);
  }
  const [name, linkName] = [fields.get("path"), fields.get("linkpath")];
  const size = /^\d+$/.exec(fields.get("size") ?? "")?.[0];
  return {
    ...(name !== undefined && { name }),
    ...(linkName !== undefined && { linkName }),
    ...(size !== undefined && { sizeBytes: Number(size) }),
  };
}

/** Returns the size of a tar archive that contains these files. */
export const computeTarSizeBytes = (headers: readonly TarHeader[]): number =>
  headers.reduce(
    (sum, header) =>
      sum + renderTarHeader(header, 0).length + header.sizeBytes + createTarPadding(header.sizeBytes).length,
    2 * TAR_BLOCK_BYTES,
  );

/** Packs a small archive in memory. */
export function packTar(members: readonly InMemoryTarFile[], mtimeMs: number): Uint8Array {
  const parts = members.flatMap(({ name, mode, content }) => [
    renderTarHeader({ name, mode, type: TAR_TYPE_FILE, sizeBytes: content.length }, mtimeMs),
    content,
    createTarPadding(content.length),
  ]);
  return Buffer.concat([...parts, new Uint8Array(2 * TAR_BLOCK_BYTES)]);
}
