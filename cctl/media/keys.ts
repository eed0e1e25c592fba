/**
 * Keeps the media keys in the store's `media/` directory: one for each MAC address that is being booted over the
 * network, and one for each customized ISO. Each key is a file of its own, so concurrent commands need no lock.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { MEDIA_VALUE_PATTERN } from "../../lib/pki/media-proof.ts";
import type { CctlContext } from "../cli/context.ts";
import { readPrivateFile } from "../store/store.ts";
import type { MediaOrigin } from "./model.ts";

export type MediaKeyContext = Pick<CctlContext, "files" | "random" | "store">;

export interface StoredMediaKey {
  readonly origin: MediaOrigin;
  readonly path: string;
  readonly key: Secret;
}

const ISO_KEY_NAME = /^iso-.+\.key$/;

const keyDirectory = ({ store }: MediaKeyContext): string => `${store.dir}/media`;

const netbootKeyPath = (context: MediaKeyContext, mac: string): string =>
  `${keyDirectory(context)}/netboot-${mac.toLowerCase().replace(/[^0-9a-f]/g, "")}.key`;

const randomHex = ({ random }: MediaKeyContext, count: number): string =>
  Buffer.from(random.bytes(count)).toString("hex");

/**
 * Creates a key for an ISO. For a MAC address it returns the existing key if there is one, because the machine may have
 * booted with it during an interrupted run. `isoName` goes into the file's name, so that the operator can tell which key
 * to delete.
 */
export async function obtainMediaKey(
  context: MediaKeyContext,
  origin: MediaOrigin,
  isoName = "unnamed",
): Promise<Result<StoredMediaKey, AppError>> {
  const { files } = context;
  const label = isoName.replace(/[^\w.-]/g, "_").slice(0, 64);
  const path =
    origin.kind === "iso"
      ? `${keyDirectory(context)}/iso-${label}-${randomHex(context, 8)}.key`
      : netbootKeyPath(context, origin.mac);
  const created = await files.mkdir(keyDirectory(context), { mode: 0o700 });
  if (!created.ok) return created;
  const written = await files.write(path, `${randomHex(context, 32)}\n`, { mode: 0o600, isNew: true });
  if (!written.ok && written.error.code !== "EEXIST") return written;
  const stored = await readMediaKey(context, origin, path);
  if (!stored.ok) return stored;
  return stored.value === undefined ? fail("store", `${path} was removed by another command`) : ok(stored.value);
}

/** Lists the keys that a machine may have booted with: the one for its MAC address, and that of every ISO. */
export async function listMediaKeys(
  context: MediaKeyContext,
  mac: string | undefined,
): Promise<Result<readonly StoredMediaKey[], AppError>> {
  const directory = keyDirectory(context);
  const names = await context.files.list(directory);
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : names;
  const candidates = names.value
    .filter((name) => ISO_KEY_NAME.test(name))
    .map((name): readonly [MediaOrigin, string] => [{ kind: "iso" }, `${directory}/${name}`]);
  if (mac !== undefined) candidates.unshift([{ kind: "netboot", mac }, netbootKeyPath(context, mac)]);
  const keys: StoredMediaKey[] = [];
  for (const [origin, path] of candidates) {
    const stored = await readMediaKey(context, origin, path);
    if (!stored.ok) return stored;
    if (stored.value !== undefined) keys.push(stored.value);
  }
  return ok(keys);
}

/**
 * Removes a MAC address's key, once its machine is in service. The key of an ISO stays, because other machines may still
 * boot from it; the operator deletes that file to stop trusting the ISO.
 */
export async function forgetMediaKey(context: MediaKeyContext, origin: MediaOrigin): Promise<Result<void, AppError>> {
  return origin.kind === "iso" ? ok(undefined) : context.files.remove(netbootKeyPath(context, origin.mac));
}

async function readMediaKey(
  { files }: MediaKeyContext,
  origin: MediaOrigin,
  path: string,
): Promise<Result<StoredMediaKey | undefined, AppError>> {
  const text = await readPrivateFile(files, path);
  if (!text.ok) return text;
  if (text.value === undefined) return ok(undefined);
  const key = text.value.trim();
  if (MEDIA_VALUE_PATTERN.test(key)) return ok({ origin, path, key: new Secret("media key", key) });
  return fail("store", `${path} is not a valid media key`, {
    hint: "restore the file from a backup, or delete it to stop trusting the media that carry this key",
  });
}
