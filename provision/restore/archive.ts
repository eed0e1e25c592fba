/**
 * What `k0s restore` is given: the entries of a backup that the caller keeps, with this node's own k0s.yaml. k0s takes the
 * address of etcd's one member from the k0s.yaml in the archive, and with another machine's nobody could ever join.
 */
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { packTar } from "../../backup/tar.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { ok, type Result } from "../../kit/result.ts";
import type { EntryFilter } from "./stacks.ts";

/** The archive is unpacked in memory. */
const MAX_DATASTORE_BYTES = 1024 * 1024 * 1024;

const BLOCK = 512;

/** Whole entries, headers and all: k0s needs those of the folders too. */
async function wantedIn(k0s: Uint8Array, keep: EntryFilter): Promise<Result<readonly Uint8Array[], AppError>> {
  const tar = await promisify(gunzip)(k0s, { maxOutputLength: MAX_DATASTORE_BYTES }).catch(() => undefined);
  if (tar === undefined) {
    return fail("backup-changed", `k0s's part of the backup is no archive of at most ${MAX_DATASTORE_BYTES} bytes`);
  }
  const entries = new Map<string, Uint8Array>();
  for (let at = 0; at + BLOCK <= tar.length && tar[at] !== 0;) {
    const text = (from: number, to: number): string => tar.toString("utf8", at + from, at + to).split("\0")[0] ?? "";
    const name = `${text(345, 500)}/${text(0, 100)}`.replaceAll(/^(?:\.?\/)+|\/$/g, "");
    const end = at + BLOCK + Math.ceil(Number.parseInt(text(124, 136), 8) / BLOCK) * BLOCK;
    if (!(end > at && end <= tar.length)) return fail("backup-changed", "k0s's part of the backup is damaged");
    if (keep(name)) entries.set(name, tar.subarray(at, end));
    at = end;
  }
  // With either missing k0s would start all the same, as an empty cluster or as one that nobody trusts.
  const names = [...entries.keys()];
  const isWhole = names.some((name) => /^[^/]+\.db$/.test(name)) && names.includes("pki/ca.key");
  return isWhole ? ok([...entries.values()]) : fail("backup-changed", "the backup lacks k0s's datastore or its CA");
}

/** How much k0s will unpack; an error where `archiveFor` would give one. */
export async function unpackedBytes(k0s: Uint8Array, keep: EntryFilter): Promise<Result<number, AppError>> {
  const entries = await wantedIn(k0s, keep);
  return entries.ok ? ok(entries.value.reduce((sum, { length }) => sum + length, 0)) : entries;
}

export async function archiveFor(
  k0s: Uint8Array,
  config: Uint8Array,
  keep: EntryFilter,
): Promise<Result<Uint8Array, AppError>> {
  const entries = await wantedIn(k0s, keep);
  if (!entries.ok) return entries;
  const last = packTar([{ name: "k0s.yaml", mode: 0o600, content: config }], 0);
  return ok(await promisify(gzip)(Buffer.concat([...entries.value, last]), { level: 1 }));
}
