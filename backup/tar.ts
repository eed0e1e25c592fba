/** Plain files in the ustar format (POSIX, pax(1)). Bun's own archives know no modes, and what is unpacked must stay private. */

export interface Member {
  readonly name: string;
  readonly mode: number;
  readonly content: Uint8Array;
}

const BLOCK = 512;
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

const padded = (size: number): number => Math.ceil(size / BLOCK) * BLOCK;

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

/** Every name `fitsTar`. */
export function packTar(members: readonly Member[], mtimeMs: number): Uint8Array {
  const archive = Buffer.alloc(members.reduce((sum, { content }) => sum + BLOCK + padded(content.length), 2 * BLOCK));
  let at = 0;
  for (const { name, mode, content } of members) {
    const names = split(name);
    if (names === undefined) throw new Error(`${name} is too long for a tar archive`);
    const header = archive.subarray(at, at + BLOCK);
    const put = ([offset, length]: Field, value: number): void =>
      void header.write(value.toString(8).padStart(length - 1, "0"), offset);
    header.write(names[0], PREFIX[0]);
    header.write(names[1], NAME[0]);
    put(MODE, mode);
    put(SIZE, content.length);
    put(MTIME, Math.floor(mtimeMs / 1000));
    header.write("0", KIND_AT);
    header.write("ustar\u000000", MAGIC_AT);
    // The sum counts its own field as spaces.
    put(
      CHECKSUM,
      header.reduce((sum, byte) => sum + byte, CHECKSUM[1] * 0x20),
    );
    archive.set(content, at + BLOCK);
    at += BLOCK + padded(content.length);
  }
  return archive;
}

/** Undefined for anything but a whole archive. Members that are no plain files are left out. */
export function unpackTar(bytes: Uint8Array): readonly Member[] | undefined {
  const archive = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const members: Member[] = [];
  for (let at = 0; at + BLOCK <= archive.length;) {
    const header = archive.subarray(at, at + BLOCK);
    if (header[0] === 0) return members;
    const text = ([offset, length]: Field): string =>
      header.toString("utf8", offset, offset + length).split("\0")[0] ?? "";
    const size = Number.parseInt(text(SIZE), 8);
    if (text([MAGIC_AT, 5]) !== "ustar" || !(size >= 0)) return undefined;
    if (text([KIND_AT, 1]) === "0") {
      members.push({
        name: [text(PREFIX), text(NAME)].filter((part) => part !== "").join("/"),
        mode: Number.parseInt(text(MODE), 8) & 0o777,
        content: archive.subarray(at + BLOCK, at + BLOCK + size),
      });
    }
    at += BLOCK + padded(size);
  }
  return undefined;
}
