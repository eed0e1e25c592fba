/** Asks an unknown node to prove that it booted from our media. The node is sent nothing secret. */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { formatNodeAddress, type NodeApiEndpoint } from "../../lib/core/node-address.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { isMediaProofValid, MEDIA_PROOF_PATH } from "../../lib/pki/media-proof.ts";
import type { CctlContext } from "../cli/context.ts";
import { connectTimeoutMs, errorFromResponse, readCredentials } from "../client/client.ts";
import { listMediaKeys } from "./keys.ts";
import type { MediaOrigin } from "./model.ts";

export interface ProvenNode {
  /** The fingerprint to pin. The node is already claimed with the store's CA. */
  readonly fingerprint: string;
  readonly origin: MediaOrigin;
}

const PROOF_TIMEOUT_MS = 60_000;

/**
 * Returns the node's fingerprint if it has the key for `mac` or of one of the store's ISOs, and undefined if it does
 * not. If the store has no such key, the node is not contacted. A node that is still booting fails with `unreachable`.
 */
export async function proveBootedFromMedia(
  context: CctlContext,
  address: NodeApiEndpoint,
  mac: string | undefined,
): Promise<Result<ProvenNode | undefined, AppError>> {
  const keys = await listMediaKeys(context, mac);
  if (!keys.ok) return keys;
  if (keys.value.length === 0) return ok(undefined);
  const credentials = await readCredentials(context);
  if (!credentials.ok) return credentials;
  const { signal } = context.io;
  const opened = await context.openConnection({
    address,
    credentials: credentials.value,
    timeoutMs: connectTimeoutMs,
    signal,
  });
  if (!opened.ok) return opened;
  const { fingerprint } = opened.value;
  const nonce = Buffer.from(context.random.bytes(32)).toString("hex");
  const response = await opened.value.call({
    method: "POST",
    path: MEDIA_PROOF_PATH,
    // The node was never enrolled, so this is its first chance to learn the time.
    headers: { "Corium-Time": new Date(context.clock.nowMs()).toISOString() },
    body: JSON.stringify({ nonce }),
    idleTimeoutMs: PROOF_TIMEOUT_MS,
  });
  if (!response.ok) return response;
  const { status, body } = response.value;
  const json = (parseJson(body) ?? {}) as { readonly proof?: unknown; readonly reason?: ErrorCode };
  if (status === 200) {
    const match = keys.value.find(({ key }) => isMediaProofValid(json.proof, key, { fingerprint, nonce }));
    return ok(match && { fingerprint, origin: match.origin });
  }
  // The node has no key, is unclaimed, or belongs to another CA.
  if (status === 404 || json.reason === "claim-first" || json.reason === "wrong-ca") return ok(undefined);
  return err(errorFromResponse(formatNodeAddress(address), status, json));
}
