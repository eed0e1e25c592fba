/**
 * An image bundle that an operator uploads in chunks. An interrupted upload resumes where it stopped, unless another
 * bundle is pushed in between.
 */
import type { PushAnswer } from "../../api/images.ts";
import { K0S_IMAGES } from "../../k0s/paths.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { WAITING_IMAGES } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type Bundle, INCOMING, isSameBundle, pathIn } from "./model.ts";
import { placeBundle, preferBundle } from "./order.ts";
import { makeRoom, removeBundles, sealBundle, sizeOf } from "./store.ts";

export interface Push extends Bundle {
  readonly sizeBytes: number;
  readonly isInService: boolean;
}

const pushDirectories = ({ isInService }: Push) =>
  isInService
    ? ({ partial: INCOMING, whole: K0S_IMAGES, state: "in-place" } as const)
    : ({ partial: WAITING_IMAGES, whole: WAITING_IMAGES, state: "waiting" } as const);

/**
 * Reports the progress of a push, and verifies and installs the bundle once all bytes have arrived. Refuses an
 * incomplete push if there is no space for the rest.
 */
export async function advancePush(host: Host, push: Push): Promise<Result<PushAnswer, AppError>> {
  const { partial, whole, state } = pushDirectories(push);
  const completed = ok({ reached: push.sizeBytes, state });
  if ((await sizeOf(host, pathIn(whole, push))) !== undefined) {
    const preferred = push.isInService ? await preferBundle(host, push) : ok(undefined);
    return preferred.ok ? completed : preferred;
  }
  const path = pathIn(partial, push, "part");
  const cleared = await removeBundles(host, partial, (each) => each.ending === "part" && !isSameBundle(each, push));
  if (!cleared.ok) return cleared;
  const reached = (await sizeOf(host, path)) ?? 0;
  if (reached < push.sizeBytes) {
    const space = await makeRoom(host, partial, push.sizeBytes, reached);
    return space.ok ? ok({ reached, state: "partial" }) : space;
  }
  const sealed = await sealBundle(host, path, push);
  if (!sealed.ok) return sealed;
  const moved = await (push.isInService ? placeBundle(host, path, push) : host.files.rename(path, pathIn(whole, push)));
  return moved.ok ? completed : moved;
}

/** Writes one chunk of a pushed bundle. Bytes that the node already has may be sent again, but a gap is refused. */
export async function receivePart(
  host: Host,
  push: Push,
  offset: number,
  bytes: Uint8Array,
): Promise<Result<void, AppError>> {
  const path = pathIn(pushDirectories(push).partial, push, "part");
  const reached = (await sizeOf(host, path)) ?? 0;
  if (offset <= reached) return host.large.writeAt(path, offset, bytes);
  return fail("offset", `the node has ${reached} bytes of this bundle, and the part begins at ${offset}`, {
    hint: "send it again, and one bundle at a time",
  });
}
