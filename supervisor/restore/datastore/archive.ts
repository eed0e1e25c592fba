/**
 * Builds the input for `k0s restore`: the selected entries of a backup plus this node's own k0s.yaml. k0s takes the
 * address of the single etcd member from the k0s.yaml in the archive, so with another machine's file no controller
 * could ever join.
 */
import { createGzip } from "node:zlib";
import { readK0sArchive } from "../../../lib/archive/k0s-archive.ts";
import { streamFromChunks, pipeThroughZlib } from "../../../lib/archive/stream.ts";
import { type TarEntry, writeTar } from "../../../lib/archive/tar-stream.ts";
import { TAR_TYPE_FILE } from "../../../lib/archive/tar.ts";
import type { ByteStream } from "../../../lib/core/byte-stream.ts";
import { type DatastoreRevisionDependencies, raiseRevisionInDatastoreEntry } from "./revision.ts";
import type { K0sArchiveEntryFilter } from "./stacks.ts";

const CHUNK_BYTES = 256 * 1024;

/** The k0s.yaml is written last, after the whole backup has been validated, because k0s restores nothing without it. */
export function buildK0sRestoreArchive(
  k0s: ByteStream,
  config: Uint8Array,
  keep: K0sArchiveEntryFilter,
  ports: DatastoreRevisionDependencies,
): ByteStream {
  async function* entries(): AsyncIterable<TarEntry> {
    for await (const entry of readK0sArchive(k0s))
      if (keep(entry.name)) yield* raiseRevisionInDatastoreEntry(entry, ports);
    yield {
      name: "k0s.yaml",
      type: TAR_TYPE_FILE,
      mode: 0o600,
      sizeBytes: config.length,
      content: streamFromChunks(config),
    };
  }
  // k0s insists on gzip, but the archive only goes through a pipe, so it is not compressed.
  return pipeThroughZlib(writeTar(entries(), 0), createGzip({ level: 0, chunkSize: CHUNK_BYTES }));
}
