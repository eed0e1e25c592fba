/** Reads and writes tar archives as streams. */
import { appError } from "../core/app-error.ts";
import { type ByteStream, StreamError } from "../core/byte-stream.ts";
import { ByteReader } from "./stream.ts";
import {
  TAR_BLOCK_BYTES,
  type TarHeader,
  createTarPadding,
  parseTarHeader,
  parsePaxRecords,
  renderTarHeader,
} from "./tar.ts";

export interface TarEntry extends TarHeader {
  /** The content can be read only until the next entry is requested. Any unread bytes are then skipped. */
  readonly content: ByteStream;
}

export interface TarEntryWithOffset extends TarEntry {
  /** The byte offset of the entry's content in the archive. */
  readonly offset: number;
}

const MAX_EXTENSION_BYTES = 16 * 1024;
/** The entry types that describe the next entry: a pax header, and GNU tar's long name and long link target. */
const [PAX, LONG_NAME, LONG_LINK] = ["x", "L", "K"];

const invalidTarError = (reason: string): StreamError => new StreamError(appError("tar", reason));

/**
 * Yields the entries of a tar archive. A malformed archive fails with the code `tar`. The source is read to its end so
 * that its own checksums (gzip, age) are verified.
 */
export async function* readTar(source: ByteStream): AsyncIterable<TarEntryWithOffset> {
  const reader = new ByteReader(source);
  const streamUpTo = (end: number): ByteStream => ({
    async *[Symbol.asyncIterator]() {
      while (reader.position < end) {
        if (await reader.isAtEnd()) throw invalidTarError(`the tar data is truncated at byte ${reader.position}`);
        yield await reader.take(end - reader.position);
      }
    },
  });
  try {
    for (let extension: Partial<TarHeader> = {}; ;) {
      const block = await reader.read(TAR_BLOCK_BYTES);
      if (block.length < TAR_BLOCK_BYTES) throw invalidTarError(`the tar data is truncated at byte ${reader.position}`);
      if (block.every((byte) => byte === 0)) break;
      const parsed = parseTarHeader(block);
      if (parsed === undefined)
        throw invalidTarError(`invalid tar header at byte ${reader.position - TAR_BLOCK_BYTES}`);
      const isExtension = [PAX, LONG_NAME, LONG_LINK].includes(parsed.type);
      const header: TarHeader = isExtension ? parsed : { ...parsed, ...extension };
      const offset = reader.position;
      if (isExtension) {
        if (header.sizeBytes > MAX_EXTENSION_BYTES)
          throw invalidTarError(
            `the extended tar header at byte ${offset} is ${header.sizeBytes} bytes long, and the limit is ${MAX_EXTENSION_BYTES}`,
          );
        const bytes = Buffer.from(await reader.read(header.sizeBytes));
        const field = header.type === LONG_NAME ? "name" : "linkName";
        Object.assign(
          extension,
          header.type === PAX ? parsePaxRecords(bytes) : { [field]: bytes.toString().replace(/\0+$/, "") },
        );
      } else {
        extension = {};
        yield { ...header, offset, content: streamUpTo(offset + header.sizeBytes) };
      }
      for await (const _ of streamUpTo(offset + header.sizeBytes + createTarPadding(header.sizeBytes).length));
    }
    while (!(await reader.isAtEnd())) await reader.take(Number.POSITIVE_INFINITY);
  } finally {
    await reader.close();
  }
}

export async function* writeTar(entries: AsyncIterable<TarEntry> | Iterable<TarEntry>, mtimeMs: number): ByteStream {
  for await (const entry of entries) {
    yield renderTarHeader(entry, mtimeMs);
    let written = 0;
    for await (const chunk of entry.content) {
      written += chunk.length;
      yield chunk;
    }
    if (written !== entry.sizeBytes)
      throw invalidTarError(`${entry.name} has ${written} bytes, expected ${entry.sizeBytes}`);
    yield createTarPadding(written);
  }
  yield new Uint8Array(2 * TAR_BLOCK_BYTES);
}
