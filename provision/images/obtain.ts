/** Brings the bundles that a document names to where k0s imports them: all of them, or none. */
import { K0S_IMAGES } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Notice } from "../../lib/core/notice.ts";
import { type BootFacts, WAITING_IMAGES } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { fetchStretch, SILENCE_MS } from "../machine/fetch-stretch.ts";
import { readOutbound } from "../outbound/read.ts";
import { withSeedFile } from "../seed/read.ts";
import { type Bundle, INCOMING, isSameBundle, LARGEST_IMAGES_BYTES, type NamedBundle, pathIn } from "./model.ts";
import { placeBundle, preferBundle } from "./order.ts";
import { parseImageList } from "./render.ts";
import { copyBundle, makeRoom, removeBundles, sealBundle, sizeOf } from "./store.ts";

const SEED_MOUNT = "/run/corium/seed/images";

/** No bundle is ever removed here, so that an undo needs neither the stick nor the server, and a boot waits for none. */
export const imagesNotice: Notice = {
  async after([file], { host, reason, warn }) {
    const dropUnplaced = () => removeBundles(host, INCOMING, ({ ending }) => ending === "fetch");
    const dropped = await dropUnplaced();
    const [before, wanted] = [parseImageList(file?.old), parseImageList(file?.next)];
    if (reason !== "apply" && reason !== "first-boot") {
      const preferred = await preferReturning(host, before, wanted);
      if (!preferred.ok) warn(preferred.error.message);
      return ok(undefined);
    }
    const placed = dropped.ok ? await placeAll(host, wanted) : dropped;
    if (!placed.ok) {
      await dropUnplaced();
      return placed;
    }
    const preferred = await preferReturning(host, before, wanted);
    if (!preferred.ok) return preferred;
    return removeBundles(host, WAITING_IMAGES, (bundle) => wanted.some((each) => isSameBundle(each, bundle)));
  },
};

/** A document that goes back to a bundle which is still in place gets that bundle's images back. */
async function preferReturning(
  host: Host,
  before: readonly Bundle[],
  wanted: readonly Bundle[],
): Promise<Result<void, AppError>> {
  const without = (all: readonly Bundle[], others: readonly Bundle[]): readonly Bundle[] =>
    all.filter((bundle) => !others.some((other) => isSameBundle(other, bundle)));
  for (const bundle of without(wanted, before)) {
    const preferred = await preferBundle(host, bundle, without(before, wanted));
    if (!preferred.ok) return preferred;
  }
  return ok(undefined);
}

async function placeAll(host: Host, wanted: readonly NamedBundle[]): Promise<Result<void, AppError>> {
  const fetched: NamedBundle[] = [];
  for (const bundle of wanted) {
    if ((await sizeOf(host, pathIn(K0S_IMAGES, bundle))) !== undefined) continue;
    const path = pathIn(INCOMING, bundle, "fetch");
    const got = await bring(host, bundle, path);
    const sealed = got.ok ? await sealBundle(host, path, bundle) : got;
    if (!sealed.ok) return notHad(bundle, sealed.error);
    fetched.push(bundle);
  }
  for (const bundle of fetched) {
    const moved = await placeBundle(host, pathIn(INCOMING, bundle, "fetch"), bundle);
    if (!moved.ok) return notHad(bundle, moved.error);
  }
  return ok(undefined);
}

export const notHad = ({ name }: NamedBundle, { hint, ...cause }: AppError) =>
  fail("images", `images: the bundle ${name} can't be had`, { cause, ...(hint !== undefined && { hint }) });

async function bring(host: Host, bundle: NamedBundle, path: string): Promise<Result<void, AppError>> {
  const waiting = pathIn(WAITING_IMAGES, bundle);
  const waitingBytes = await sizeOf(host, waiting);
  if (waitingBytes !== undefined) return copyBundle(host, waiting, path, waitingBytes);
  if (bundle.url !== undefined) return download(host, bundle.url, path);
  if (bundle.seed !== undefined)
    return fromSeed(host, bundle.seed, (from, sizeBytes) => copyBundle(host, from, path, sizeBytes));
  return fail("not-pushed", "it has neither seed nor url, and none with this name and hash was sent", {
    hint: `cctl images push NODE FILE --name ${bundle.name}`,
  });
}

/** `boot`: of a live system, whose own medium counts too. */
export async function fromSeed(
  host: Host,
  file: string,
  use: (path: string, sizeBytes: number) => Promise<Result<void, AppError>>,
  boot?: BootFacts,
): Promise<Result<void, AppError>> {
  const found = await withSeedFile(host, { folder: SEED_MOUNT, ...(boot !== undefined && { boot }) }, file, use);
  if (!found.ok) return found;
  if (found.value) return ok(undefined);
  return fail("no-seed", `no seed medium has a file ${file}`, {
    hint: "plug in a stick that is labelled CORIUM and has it at its top",
  });
}

/** The hash decides, so neither the scheme nor the server's certificate does. The size is known only at the end. */
async function download(host: Host, url: string, path: string): Promise<Result<void, AppError>> {
  const outbound = await readOutbound(host);
  const request = { url, timeoutMs: SILENCE_MS, maxBytes: LARGEST_IMAGES_BYTES, isPinned: true, ...outbound };
  const got = await fetchStretch(host, request, { offset: 0, length: LARGEST_IMAGES_BYTES }, async (offset, bytes) => {
    const room = await makeRoom(host, INCOMING, offset + bytes.length, offset);
    return room.ok ? host.large.writeAt(path, offset, bytes) : room;
  });
  return got.ok ? ok(undefined) : got;
}
