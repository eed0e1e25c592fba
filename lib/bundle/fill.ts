/** How a bundle is put together from the pieces that a node has, and what is left to send or fetch. */
import type { Piece } from "./pieces.ts";

/** A file or device whose pieces are known. */
export interface Source {
  readonly path: string;
  readonly pieces: readonly Piece[];
}

export interface Stretch {
  readonly offset: number;
  readonly length: number;
}

export interface Copy extends Stretch {
  readonly from: { readonly path: string; readonly offset: number };
}

export const lengthOf = (stretches: readonly Stretch[]): number =>
  stretches.reduce((sum, { length }) => sum + length, 0);

/** A copy is held in memory. */
const LONGEST_COPY_BYTES = 4 * 1024 * 1024;

function placed(pieces: readonly Piece[]): readonly (Stretch & { readonly name: string })[] {
  let end = 0;
  return pieces.map(([length, name]) => ({ offset: (end += length) - length, length, name }));
}

/** `present`: the pieces of the file as it is now; those that are in their place already are left alone. */
export function planFill(
  wanted: readonly Piece[],
  present: readonly Piece[],
  sources: readonly Source[],
): { readonly copies: readonly Copy[]; readonly missing: readonly Stretch[] } {
  const inPlace = new Map(placed(present).map(({ offset, name }) => [offset, name]));
  const known = new Map(
    sources.flatMap(({ path, pieces }) =>
      placed(pieces).map(({ offset, length, name }) => [`${length} ${name}`, { path, offset }] as const),
    ),
  );
  const copies: Copy[] = [];
  const missing: Stretch[] = [];
  for (const { offset, length, name } of placed(wanted)) {
    if (inPlace.get(offset) === name) continue;
    const from = known.get(`${length} ${name}`);
    if (from === undefined) append(missing, { offset, length }, () => true);
    else {
      const continues = (last: Copy): boolean =>
        last.from.path === from.path &&
        last.from.offset + last.length === from.offset &&
        last.length + length <= LONGEST_COPY_BYTES;
      append(copies, { offset, length, from }, continues);
    }
  }
  return { copies, missing };
}

/** Joined to the last one where it begins at that one's end, and may be. */
function append<T extends Stretch>(list: T[], next: T, mayJoin: (last: T) => boolean): void {
  const last = list.at(-1);
  if (last === undefined || last.offset + last.length !== next.offset || !mayJoin(last)) list.push(next);
  else list[list.length - 1] = { ...last, length: last.length + next.length };
}
