/**
 * The manifest of a bundle, and what RAUC says of it. Ours travels in RAUC's free field `build`, as JSON under gzip and base64:
 * that is signed, is read without mounting anything, and is kept by Debian 12's RAUC 1.8, which drops `[meta.*]` when it signs.
 */
import { gunzipSync, gzipSync } from "node:zlib";
import { z } from "zod";
import { type AppError, appError, fail } from "../core/app-error.ts";
import { parseJson } from "../core/json.ts";
import { ok, type Result } from "../core/result.ts";
import { type Manifest, releaseSchema } from "./model.ts";

const MANIFEST_BYTES = 4 * 1024 * 1024;

const manifestSchema = z.object({ release: releaseSchema, documentSchema: z.record(z.string(), z.unknown()) });

export const encodeManifest = (manifest: Manifest): string => gzipSync(JSON.stringify(manifest)).toString("base64");

function decodeManifest(build: string): Manifest | undefined {
  try {
    const text = gunzipSync(Buffer.from(build, "base64"), { maxOutputLength: MANIFEST_BYTES }).toString();
    return manifestSchema.safeParse(parseJson(text)).data;
  } catch {
    return undefined;
  }
}

const hex = z.string().regex(/^[0-9a-f]+$/);
const infoSchema = z.object({
  update: z.object({ build: z.string() }),
  bundle: z.object({ "verity-size": z.int(), "verity-salt": hex, "verity-hash": hex }),
});

export interface BundleInfo extends Manifest {
  /** The hash tree over the bundle's payload; it lies between that and the signature. */
  readonly tree: { readonly sizeBytes: number; readonly salt: string; readonly rootHash: string };
}

/** `rauc info --output-format=json-2` of a bundle whose signature holds. */
export function parseInfo(stdout: string): Result<BundleInfo, AppError> {
  const info = infoSchema.safeParse(parseJson(stdout)).data;
  const manifest = info && decodeManifest(info.update.build);
  if (info === undefined || manifest === undefined) {
    return fail("no-release", "the bundle is signed, but does not say which release of Corium it holds", {
      hint: "take the .raucb file that the image's build made",
    });
  }
  const { "verity-size": sizeBytes, "verity-salt": salt, "verity-hash": rootHash } = info.bundle;
  return ok({ ...manifest, tree: { sizeBytes, salt, rootHash } });
}

const FETCH_AGAIN = "fetch the file again, and send it again";

export const changedBundle = (details: readonly string[]): AppError =>
  appError("damaged", "the bundle was changed after it was signed", { details, hint: FETCH_AGAIN });

/** RAUC exits with 1 whatever it refuses; its last line tells. */
export function refusalOf(stderr: string): AppError {
  const said = stderr.trim().split("\n").at(-1) ?? "";
  const details = [`rauc: ${said}`];
  if (/Signature size is 0/.test(said)) {
    return appError("unsigned", "the file has no signature at its end", { details, hint: FETCH_AGAIN });
  }
  if (/Signature size|Invalid bundle format|identifier/i.test(said)) {
    return appError("truncated", "the file is cut off, or is no bundle", { details, hint: FETCH_AGAIN });
  }
  // OpenSSL says `Verify error` of the signer; all else is about what was signed.
  if (/^signature verification failed(?!.*(Verify error|certificate))/.test(said)) return changedBundle(details);
  if (/signature|cms|certificate/i.test(said)) {
    return appError("signature", "the bundle is not signed with a key that this node trusts", {
      details,
      hint: "a node takes bundles from whoever built its image; `cctl upgrade --status` says which release that is",
    });
  }
  return appError("bundle", "the bundle can't be read", { details });
}
