/**
 * Keeps the recovery keys of encrypted nodes and volumes in the store's `recovery-keys/` directory, one file for each key.
 *
 * A key is saved before it is sent, and no key is ever overwritten or deleted. A node may therefore have several files,
 * any of which may be the valid one. Once the node has confirmed a new key, the earlier ones move to `replaced/`.
 */
import { basename } from "node:path";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Clock, Files, RandomSource } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { parseRecoveryKey } from "../../luks/system/recovery-key.ts";
import type { PinnedNode } from "./pins.ts";
import { type CctlStore, readPrivateFile } from "./store.ts";

export interface RecoveryKeyStoreContext {
  readonly store: Pick<CctlStore, "dir">;
  readonly files: Files;
  readonly clock: Pick<Clock, "nowMs">;
  readonly random: Pick<RandomSource, "bytes">;
}

export interface StoredRecoveryKey {
  readonly path: string;
  readonly key: Secret;
}

/** A node's system disk, or with `volume` one of its encrypted volumes. */
export type RecoveryKeyOwner = PinnedNode & { readonly volume?: string };

/** The name is `NODE_TIME-RANDOM_ID[_VOLUME].key`. NODE is only for people, because nodes can be renamed. */
const KEY_FILE_NAME = /_(?<time>\d{8}T\d{6}Z)-[0-9a-f]{4}_(?<nodeId>[0-9a-f]{16})(?:_(?<volume>[\w-]+))?\.key$/;

/** A volume's name may come from the command line or from a node. */
const volumeIdOf = ({ volume }: RecoveryKeyOwner): string | undefined => volume?.replace(/[^\w-]/g, "-");

export const recoveryKeyDirectory = ({ store }: RecoveryKeyStoreContext): string => `${store.dir}/recovery-keys`;

/** The ID is the start of the fingerprint in hex, because base64 has slashes and some filesystems ignore case. */
const nodeIdOf = ({ fingerprint }: PinnedNode): string =>
  Buffer.from(fingerprint.slice("SHA256:".length), "base64").toString("hex").slice(0, 16);

/** Saves a key durably. The file has no line feed, so that it also works with `cryptsetup --key-file`. */
export async function saveRecoveryKey(
  context: RecoveryKeyStoreContext,
  node: RecoveryKeyOwner,
  key: Secret,
): Promise<Result<StoredRecoveryKey, AppError>> {
  const { files, clock, random } = context;
  const label = (node.name ?? node.address).replace(/[^\w.-]/g, "-").slice(0, 64);
  const time = new Date(clock.nowMs()).toISOString().replace(/[-:]|\.\d+/g, "");
  const suffix = Buffer.from(random.bytes(2)).toString("hex");
  const id = [nodeIdOf(node), volumeIdOf(node) ?? []].flat().join("_");
  const directory = recoveryKeyDirectory(context);
  const path = `${directory}/${label}_${time}-${suffix}_${id}.key`;
  const created = await files.mkdir(directory, { mode: 0o700 });
  const written = created.ok ? await files.write(path, key.reveal(), { mode: 0o600, isNew: true }) : created;
  return written.ok
    ? ok({ path, key })
    : fail("store", "failed to save the recovery key, so it was not sent", { cause: written.error });
}

export interface StoredRecoveryKeys {
  /** The keys that may be valid, newest first. */
  readonly keys: readonly StoredRecoveryKey[];
  /** One error for each file that cannot be used. Such a file must not hide the others. */
  readonly problems: readonly AppError[];
}

export async function listRecoveryKeys(
  context: RecoveryKeyStoreContext,
  node: RecoveryKeyOwner,
): Promise<StoredRecoveryKeys> {
  const directory = recoveryKeyDirectory(context);
  const names = await context.files.list(directory);
  if (!names.ok) return { keys: [], problems: names.error.code === "ENOENT" ? [] : [names.error] };
  const candidates = names.value
    .flatMap((name) => {
      const { time = "", nodeId, volume } = KEY_FILE_NAME.exec(name)?.groups ?? {};
      return nodeId === nodeIdOf(node) && volume === volumeIdOf(node) ? [{ path: `${directory}/${name}`, time }] : [];
    })
    .toSorted((a, b) => b.time.localeCompare(a.time));
  const results = await Promise.all(candidates.map(({ path }) => readRecoveryKey(context.files, path)));
  return {
    keys: results.flatMap((result) => (result.ok ? [result.value] : [])),
    problems: results.flatMap((result) => (result.ok ? [] : [result.error])),
  };
}

async function readRecoveryKey(files: Files, path: string): Promise<Result<StoredRecoveryKey, AppError>> {
  const text = await readPrivateFile(files, path);
  if (!text.ok) return text;
  const key = parseRecoveryKey(text.value ?? "");
  return key.ok ? ok({ path, key: key.value }) : fail("store", `${path} is invalid`, { cause: key.error });
}

/**
 * Moves keys that the node no longer accepts to `replaced/`, so that they are never sent again. They are kept, because
 * they still open a mirror disk or a disk image that was removed before the change.
 */
export async function retireRecoveryKeys(
  context: RecoveryKeyStoreContext,
  keys: readonly StoredRecoveryKey[],
): Promise<Result<void, AppError>> {
  const directory = `${recoveryKeyDirectory(context)}/replaced`;
  for (const { path } of keys) {
    const created = await context.files.mkdir(directory, { mode: 0o700 });
    const moved = created.ok ? await context.files.rename(path, `${directory}/${basename(path)}`) : created;
    if (!moved.ok) return moved;
  }
  return ok(undefined);
}
