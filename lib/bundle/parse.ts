/**
 * Encodes and parses a bundle's manifest, and interprets RAUC's output. Corium's manifest is stored in RAUC's free-form
 * `build` field as gzipped, base64-encoded JSON. That field is signed, can be read without mounting anything, and
 * survives Debian 12's RAUC 1.8, which drops `[meta.*]` when it signs.
 */
import { gunzipSync, gzipSync } from "node:zlib";
import { z } from "zod";
import { type AppError, appError, fail } from "../core/app-error.ts";
import { parseJson } from "../core/json.ts";
import { ok, type Result } from "../core/result.ts";
import { type UpgradeBundleManifest, releaseSchema } from "./model.ts";

const MAX_MANIFEST_BYTES = 4 * 1024 * 1024;

const manifestSchema = z.object({ release: releaseSchema, documentSchema: z.record(z.string(), z.unknown()) });

export const encodeBundleManifest = (manifest: UpgradeBundleManifest): string =>
  gzipSync(JSON.stringify(manifest)).toString("base64");

function decodeManifest(build: string): UpgradeBundleManifest | undefined {
  try {
    const text = gunzipSync(Buffer.from(build, "base64"), { maxOutputLength: MAX_MANIFEST_BYTES }).toString();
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

export interface UpgradeBundleInfo extends UpgradeBundleManifest {
  /** The hash tree over the bundle's payload, stored between the payload and the signature. */
  readonly tree: { readonly sizeBytes: number; readonly salt: string; readonly rootHash: string };
}

/** Parses `rauc info --output-format=json-2` for a bundle with a valid signature. */
export function parseRaucInfo(stdout: string): Result<UpgradeBundleInfo, AppError> {
  const info = infoSchema.safeParse(parseJson(stdout)).data;
  const manifest = info && decodeManifest(info.update.build);
  if (info === undefined || manifest === undefined) {
    return fail("no-release", "the bundle is signed, but has no valid Corium release metadata", {
      hint: "use the .raucb file from the image build",
    });
  }
  const { "verity-size": sizeBytes, "verity-salt": salt, "verity-hash": rootHash } = info.bundle;
  return ok({ ...manifest, tree: { sizeBytes, salt, rootHash } });
}

const DOWNLOAD_AGAIN_HINT = "download the bundle again, then retry";

export const damagedBundleError = (details: readonly string[]): AppError =>
  appError("damaged", "the bundle was corrupted or modified after it was signed", {
    details,
    hint: DOWNLOAD_AGAIN_HINT,
  });

/** Classifies why RAUC rejected a bundle from its last line of output, because it exits with 1 for every error. */
export function parseRaucError(stderr: string): AppError {
  const lastLine = stderr.trim().split("\n").at(-1) ?? "";
  const details = [`rauc: ${lastLine}`];
  if (/Signature size is 0/.test(lastLine)) {
    return appError("unsigned", "the bundle file has no signature", { details, hint: DOWNLOAD_AGAIN_HINT });
  }
  if (/Signature size|Invalid bundle format|identifier/i.test(lastLine)) {
    return appError("truncated", "the file is truncated or is not an upgrade bundle", {
      details,
      hint: DOWNLOAD_AGAIN_HINT,
    });
  }
  // OpenSSL reports `Verify error` for a problem with the signer. Any other verification failure means that the content
  // changed.
  if (/^signature verification failed(?!.*(Verify error|certificate))/.test(lastLine))
    return damagedBundleError(details);
  if (/signature|cms|certificate/i.test(lastLine)) {
    return appError("signature", "the bundle is not signed with a key that this node trusts", {
      details,
      hint: "a node accepts only bundles signed with a key that its image trusts; `cctl upgrade --status` shows which release it runs",
    });
  }
  return appError("bundle", "failed to read the bundle", { details });
}
