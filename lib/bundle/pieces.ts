/**
 * A file cut where its content says so, and not at fixed places: bytes that were put in or taken out change the pieces
 * around them and no others. So a node finds most of a new bundle in the release that it runs (docs/adr/0601-upgrades.md).
 * A piece ends behind the first marker after its least length. Images are compressed, so any two bytes come every 64 KiB
 * or so, and looking for them is the runtime's own search: no loop of ours runs over each byte.
 */
import { createHash } from "node:crypto";
import { z } from "zod";

/** Above what any slot takes. */
export const LARGEST_BUNDLE_BYTES = 4 * 1024 ** 3;

/** Its length in bytes, and the first 128 bits of its SHA-256 in hex. */
export type Piece = readonly [number, string];

const MARKER = Buffer.from([0xc0, 0x71]);
const LEAST_PIECE_BYTES = 16 * 1024;
export const LONGEST_PIECE_BYTES = 256 * 1024;

export const piecesSchema = z
  .array(z.tuple([z.int().min(1).max(LONGEST_PIECE_BYTES), z.string().regex(/^[0-9a-f]{32}$/)]))
  .min(1);
/** As JSON; those of a bundle of 4 GiB take 2.3 MiB. */
export const MOST_PIECES_BYTES = 4 * 1024 * 1024;

export const nameOfPiece = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex").slice(0, 32);

/** The pieces that `bytes` begins with. Unless `isEnd`, a rest is left that has to come again with what follows it. */
export function cutPieces(bytes: Uint8Array, isEnd: boolean): readonly Piece[] {
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const pieces: Piece[] = [];
  for (let at = 0; all.length - at >= (isEnd ? 1 : LONGEST_PIECE_BYTES);) {
    const most = all.subarray(at, at + LONGEST_PIECE_BYTES);
    const found = most.indexOf(MARKER, LEAST_PIECE_BYTES);
    const piece = found < 0 ? most : most.subarray(0, found + MARKER.length);
    pieces.push([piece.length, nameOfPiece(piece)]);
    at += piece.length;
  }
  return pieces;
}

export const sizeOfPieces = (pieces: readonly Piece[]): number => pieces.reduce((sum, [length]) => sum + length, 0);

/** The length of a list, big-endian, behind it. */
export const LIST_LENGTH_BYTES = 4;
const BLOCK_BYTES = 4096;

/** What follows a squashfs in its image, up to the end of a block: its pieces, so that a node need not search for them. */
export function listBehind(squashfs: Uint8Array): Uint8Array {
  const list = Buffer.from(JSON.stringify(cutPieces(squashfs, true)));
  const length = Buffer.alloc(LIST_LENGTH_BYTES);
  length.writeUInt32BE(list.length);
  const rest = (squashfs.length + list.length + length.length) % BLOCK_BYTES;
  return Buffer.concat([Buffer.alloc((BLOCK_BYTES - rest) % BLOCK_BYTES), list, length]);
}
