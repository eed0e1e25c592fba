/**
 * Plans how to assemble a bundle from the chunks that a node already has, and which byte ranges remain to be
 * transferred.
 */
import type { ChunkDigest } from "./chunks.ts";

/** A file or device on the node whose chunks are known and can be copied from. */
export interface BundleChunkSource {
  readonly path: string;
  readonly pieces: readonly ChunkDigest[];
}

export interface BundleByteRange {
  readonly offset: number;
  readonly length: number;
}

export interface ByteRangeCopy extends BundleByteRange {
  readonly from: { readonly path: string; readonly offset: number };
}

export const totalRangeLength = (ranges: readonly BundleByteRange[]): number =>
  ranges.reduce((sum, { length }) => sum + length, 0);

/** Each copy is limited in size because it is held in memory. */
const MAX_COPY_BYTES = 4 * 1024 * 1024;

function withOffsets(pieces: readonly ChunkDigest[]): readonly (BundleByteRange & { readonly name: string })[] {
  let end = 0;
  return pieces.map(([length, name]) => ({ offset: (end += length) - length, length, name }));
}

/**
 * Plans which ranges of a bundle can be copied from local sources and which are missing. `present` lists the target
 * file's current chunks. Those already at the right offset are left alone.
 */
export function planBundleAssembly(
  wanted: readonly ChunkDigest[],
  present: readonly ChunkDigest[],
  sources: readonly BundleChunkSource[],
): { readonly copies: readonly ByteRangeCopy[]; readonly missing: readonly BundleByteRange[] } {
  const inPlace = new Map(withOffsets(present).map(({ offset, name }) => [offset, name]));
  const known = new Map(
    sources.flatMap(({ path, pieces }) =>
      withOffsets(pieces).map(({ offset, length, name }) => [`${length} ${name}`, { path, offset }] as const),
    ),
  );
  const copies: ByteRangeCopy[] = [];
  const missing: BundleByteRange[] = [];
  for (const { offset, length, name } of withOffsets(wanted)) {
    if (inPlace.get(offset) === name) continue;
    const from = known.get(`${length} ${name}`);
    if (from === undefined) append(missing, { offset, length }, () => true);
    else {
      const continues = (last: ByteRangeCopy): boolean =>
        last.from.path === from.path &&
        last.from.offset + last.length === from.offset &&
        last.length + length <= MAX_COPY_BYTES;
      append(copies, { offset, length, from }, continues);
    }
  }
  return { copies, missing };
}

/** Appends a range, merging it into the previous one if they are adjacent and `mayJoin` allows it. */
function append<T extends BundleByteRange>(list: T[], next: T, mayJoin: (last: T) => boolean): void {
  const last = list.at(-1);
  if (last === undefined || last.offset + last.length !== next.offset || !mayJoin(last)) list.push(next);
  else list[list.length - 1] = { ...last, length: last.length + next.length };
}
