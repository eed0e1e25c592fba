/**
 * Reads the member list from the database file of a stopped etcd, which none of etcd's tools can print. The file is a
 * bbolt B+tree; the offsets are those of https://github.com/etcd-io/bbolt/tree/main/internal/common.
 */
import { z } from "zod";
import { collectStream } from "../../lib/archive/stream.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Files } from "../../lib/core/ports.ts";
import { hostOfPeerUrl } from "./members.ts";

const MAGIC = 0xed0cdaed;
const HEADER_BYTES = 16;
const ELEMENT_BYTES = 16;
const LEAF_FLAG = 2;
const META_BYTES = 80;
/** The list of buckets and the list of members each fit into one leaf, which is far smaller than this. */
const MAX_LEAF_BYTES = 64 * 1024;

const memberSchema = z.object({ name: z.string().default(""), peerURLs: z.tuple([z.url()], z.string()) });

export interface StoredEtcdMember {
  readonly name: string;
  readonly address: string;
}

function parseLeaf(page: Buffer): ReadonlyMap<string, Buffer> {
  const count = page.readUInt16LE(8) === LEAF_FLAG ? page.readUInt16LE(10) : 0;
  const entries = Array.from({ length: count }, (_, index) => {
    const at = HEADER_BYTES + index * ELEMENT_BYTES;
    const keyStart = at + page.readUInt32LE(at + 4);
    const valueStart = keyStart + page.readUInt32LE(at + 8);
    const value = page.subarray(valueStart, valueStart + page.readUInt32LE(at + 12));
    return [page.toString("utf8", keyStart, valueStart), value] as const;
  });
  return new Map(entries);
}

async function readMembers(read: (offset: number, sizeBytes: number) => Promise<Buffer>): Promise<unknown[]> {
  const first = await read(0, META_BYTES);
  if (first.readUInt32LE(16) !== MAGIC) return [];
  const pageBytes = first.readUInt32LE(24);
  // The first two pages take turns to describe the latest transaction.
  const second = await read(pageBytes, META_BYTES);
  const meta = second.readBigUInt64LE(64) > first.readBigUInt64LE(64) ? second : first;
  const readPage = (id: bigint) => read(Number(id) * pageBytes, MAX_LEAF_BYTES);
  const bucket = parseLeaf(await readPage(meta.readBigUInt64LE(32))).get("members");
  if (bucket === undefined) return [];
  // A small bucket has no page of its own, and follows its header instead.
  const root = bucket.readBigUInt64LE(0);
  const leaf = parseLeaf(root === 0n ? bucket.subarray(HEADER_BYTES) : await readPage(root));
  return [...leaf.values()].map((value) => parseJson(value.toString()));
}

/** Returns undefined if the file is missing or damaged. */
export async function readStoredEtcdMembers(
  files: Files,
  path: string,
): Promise<readonly StoredEtcdMember[] | undefined> {
  const stat = await files.stat(path);
  const fileBytes = (stat.ok ? stat.value?.sizeBytes : undefined) ?? 0;
  const read = async (offset: number, wanted: number): Promise<Buffer> => {
    const sizeBytes = Math.min(wanted, fileBytes - offset);
    return Buffer.from(sizeBytes > 0 ? await collectStream(files.readChunks(path, { offset, sizeBytes })) : []);
  };
  // A damaged offset makes a read throw.
  const listed = await readMembers(read).catch(() => []);
  const { data } = z.array(memberSchema).min(1).safeParse(listed);
  return data?.map(({ name, peerURLs: [url] }) => ({ name, address: hostOfPeerUrl(url) }));
}
