/**
 * Talks to a locked node. Such a node presents its unlock identity and not its pinned certificate, so it is recognized
 * by the signature of the pinned certificate's key over that identity.
 */
import {
  type LockedNodeAnswer,
  UNLOCK_PATH,
  type UnlockSystemAnswer,
  type UnlockSystemRequest,
} from "../../../api/encryption.ts";
import type { NodeConnection, NodeHttpRequest } from "../../../lib/client/connection.ts";
import { type AppError, fail, hasErrorCode } from "../../../lib/core/app-error.ts";
import { parseJson } from "../../../lib/core/json.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../../lib/core/node-address.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { fingerprintOfPem } from "../../../lib/pki/fingerprint.ts";
import { isUnlockIdentitySigned } from "../../../lib/pki/unlock-identity.ts";
import type { CctlContext } from "../../cli/context.ts";
import {
  connectTimeoutMs,
  errorFromResponse,
  readCredentials,
  responseTimeoutMs,
  withAddressChangeHint,
} from "../../client/client.ts";
import type { PinnedNode } from "../../store/pins.ts";
import { readNodeSelector } from "../../store/store.ts";

const DESCRIPTION_TIMEOUT_MS = 60_000;
const MOVED_HINT =
  "if the node's address has changed, run cctl luks unlock-system NEW-ADDRESS with the address on its console";

export interface LockedNodeClient {
  /** The node's entry in the store. The locked node may respond at another address. */
  readonly pin: PinnedNode;
  /** The argument that selects the node on the command line. */
  readonly name: string;
  readonly description: LockedNodeAnswer;
  readonly unlock: (key: Secret, bindToTpm: boolean) => Promise<Result<UnlockSystemAnswer, AppError>>;
}

export type FoundNode =
  ({ readonly isLocked: true } & LockedNodeClient) | { readonly isLocked: false; readonly pin: PinnedNode };

/** Connects to an address and finds out which of `candidates` responds there, and whether it is locked. */
export async function identifyNode(
  context: CctlContext,
  address: NodeApiEndpoint,
  candidates: readonly PinnedNode[],
): Promise<Result<FoundNode, AppError>> {
  const credentials = await readCredentials(context);
  if (!credentials.ok) return credentials;
  const where = formatNodeAddress(address);
  const options = { address, credentials: credentials.value, timeoutMs: connectTimeoutMs, signal: context.io.signal };
  const opened = await context.openConnection({ ...options, acceptsLockedNode: true });
  if (!opened.ok) return err(withAddressChangeHint(opened.error, MOVED_HINT));
  const { fingerprint, isLocked } = opened.value;
  if (!isLocked) {
    opened.value.close();
    const pin = candidates.find((candidate) => candidate.fingerprint === fingerprint);
    return pin === undefined ? unexpectedNodeFailure(where, fingerprint) : ok({ isLocked, pin });
  }
  const request = { method: "GET", path: UNLOCK_PATH, idleTimeoutMs: DESCRIPTION_TIMEOUT_MS } as const;
  const response = await callForJson(opened.value, where, request);
  if (!response.ok) return response;
  const description = response.value;
  if (!isLockedNodeAnswer(description)) return fail("protocol", `${where} sent an invalid response; no key was sent`);
  const nodeFingerprint = fingerprintOfSingleCertificate(description.nodeCertificate);
  const pin = candidates.find((candidate) => candidate.fingerprint === nodeFingerprint);
  if (pin === undefined) return unexpectedNodeFailure(where, nodeFingerprint ?? "an invalid certificate");
  const name = await readNodeSelector(context.store, { ...pin, address: where });
  if (!isUnlockIdentitySigned(fingerprint, description)) {
    return fail(
      "wrong-peer",
      `${where} claims to be ${name}, but ${name} did not sign its certificate; no key was sent`,
      {
        hint: "another machine may be posing as the node; unlock the node at its console",
      },
    );
  }
  const unlock: LockedNodeClient["unlock"] = async (key, bindToTpm) => {
    const pinned = await context.openConnection({ ...options, fingerprint });
    if (!pinned.ok) {
      return pinned.error.code === "wrong-peer" || pinned.error.code === "locked"
        ? fail("wrong-peer", `${where} now presents another certificate; the key was not sent`, {
            hint: `someone may have unlocked the node in the meantime: cctl status ${name}`,
          })
        : pinned;
    }
    const body = JSON.stringify({ recoveryKey: key.reveal(), bindToTpm } satisfies UnlockSystemRequest);
    const post = { method: "POST", path: UNLOCK_PATH, body, idleTimeoutMs: responseTimeoutMs } as const;
    const answer = await callForJson(pinned.value, name, post);
    if (answer.ok) return ok((answer.value ?? {}) as UnlockSystemAnswer);
    if (!hasErrorCode(answer.error, "unreachable", "interrupted")) return answer;
    return fail(answer.error.code, `the recovery key was sent, but ${name} did not respond`, {
      hint: `run cctl status ${name}; if the node is unlocked, replace the key: cctl luks recovery-system ${name}`,
    });
  };
  return ok({ isLocked, pin, name, description, unlock });
}

async function callForJson(
  connection: NodeConnection,
  nodeName: string,
  request: NodeHttpRequest,
): Promise<Result<unknown, AppError>> {
  const response = await connection.call(request);
  if (!response.ok) return response;
  const json = parseJson(response.value.body);
  return response.value.status === 200 ? ok(json) : err(errorFromResponse(nodeName, response.value.status, json));
}

function isLockedNodeAnswer(value: unknown): value is LockedNodeAnswer {
  if (typeof value !== "object" || value === null) return false;
  const { hostname, reason, nodeCertificate, signature, encryptedKey = "" } = value as Record<string, unknown>;
  return [hostname, reason, nodeCertificate, signature, encryptedKey].every((field) => typeof field === "string");
}

/**
 * With several PEM blocks, the fingerprint could be taken from one certificate and the signature be verified with
 * another, because the two parsers do not skip the same blocks.
 */
const fingerprintOfSingleCertificate = (pem: string): string | undefined =>
  /^\s*-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----\s*$/.test(pem)
    ? fingerprintOfPem(pem)
    : undefined;

const unexpectedNodeFailure = (where: string, presented: string): Result<never, AppError> =>
  fail("wrong-peer", `the machine at ${where} is not the expected node; no key was sent`, {
    details: [`it presented ${presented}`],
    hint: `${MOVED_HINT}; a node that is not in \`cctl nodes\` can be unlocked at its console`,
  });
