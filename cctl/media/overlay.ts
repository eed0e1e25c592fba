/** Builds the extra initramfs segment with which a machine claims itself. iso/initramfs/scripts/corium reads it. */
import { buildPrivateDirectoryCpio } from "../../lib/archive/cpio.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type OperatorCa, validateNewOperatorCa } from "../../lib/pki/authority.ts";
import { type MediaClaim, renderMediaClaim } from "../../lib/pki/media-proof.ts";
import type { CctlContext } from "../cli/context.ts";
import { type MediaKeyContext, obtainMediaKey } from "./keys.ts";
import type { MediaOrigin } from "./model.ts";

type OverlayContext = MediaKeyContext & Pick<CctlContext, "clock">;

/**
 * Builds an overlay with the operator CA and a media key, which it keeps in the store. A machine that boots with it
 * ignores seeds, `corium.config=` and a baked document, so it writes to no disk until it is sent a document.
 */
export async function buildMediaOverlay(
  context: OverlayContext,
  origin: MediaOrigin,
): Promise<Result<Uint8Array, AppError>> {
  const authority = await readStoreOperatorCa(context);
  if (!authority.ok) return authority;
  const stored = await obtainMediaKey(context, origin);
  if (!stored.ok) return stored;
  const claim = { operatorCA: authority.value.pem, key: stored.value.key, createdAtMs: context.clock.nowMs() };
  return ok(renderMediaOverlay(claim, { awaitsDocument: true }));
}

export const renderMediaOverlay = (
  claim: MediaClaim,
  { awaitsDocument }: { readonly awaitsDocument: boolean },
): Uint8Array =>
  buildPrivateDirectoryCpio("corium-media", {
    "claim.json": renderMediaClaim(claim),
    ...(awaitsDocument ? { "wait-for-document": "" } : {}),
  });

/** Reads the store's CA and checks its expiry, which a node cannot do before its clock is set. */
export async function readStoreOperatorCa({ store, clock }: OverlayContext): Promise<Result<OperatorCa, AppError>> {
  const pem = await store.readText("ca");
  if (!pem.ok) return pem;
  if (pem.value === undefined)
    return fail("no-ca", `no operator CA found in ${store.dir}`, { hint: "run `cctl pki init` to create one" });
  const authority = validateNewOperatorCa(pem.value, clock.nowMs());
  if (authority.ok) return authority;
  const reason = authority.error.code === "ca-expired" ? "the operator CA has expired" : authority.error.message;
  return fail(authority.error.code, `${store.path("ca")}: ${reason}`, { hint: "inspect it with `cctl pki show`" });
}
