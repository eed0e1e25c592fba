/**
 * Implements `cctl enroll`, which claims a node. The node's fingerprint is verified first, and the claim code, CA and
 * document are sent only over a connection that presents that fingerprint.
 */
import { type AppError, fail, appError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ApplyBody, EnrollAnswer, EnrollBody } from "../../api/wire.ts";
import { type NodeApiEndpoint, formatNodeAddress, isFingerprint } from "../../lib/core/node-address.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { checkNodeRelease, responseTimeoutMs, connectTimeoutMs, errorFromResponse } from "../client/client.ts";
import type { NodeHttpRequest, NodeHttpResponse } from "../../lib/client/connection.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import { printResponse } from "../shell/print-response.ts";
import { obtainVerifiedFingerprint } from "../shell/fingerprint.ts";
import { pinAndNameNode } from "../nodes/naming.ts";
import { completeRecipients } from "../actions/recipients.ts";
import { KEY_ELSEWHERE_FLAG, readRecipientFlags } from "../cli/recipient-flags.ts";
import { requestsEncryption } from "../actions/recovery-key.ts";
import { readNodeSelector } from "../store/store.ts";
import { formatMissingInstallWarning, isInstallMissing } from "../output/first-boot.ts";
import { escapeControlChars } from "../output/printable.ts";
import { sendRevocationsAfterClaim } from "./revocation/revoke.ts";
import { collectEnrollmentSecrets, type SecretsByName, secretFlagSpec } from "../actions/secrets.ts";
import { parseJson } from "../../lib/core/json.ts";
import { confirmPlan } from "../shell/change.ts";
import { ACCEPT_EARLIER_VALUES } from "../../diff/proposal.ts";
import {
  type UnsentDocument,
  confirmUnseenWipe,
  listWipingEntries,
  sendDocumentAfterClaim,
} from "./enroll-document.ts";
import { refuseOldFounder } from "../actions/old-release.ts";

export const enrollCommand: CctlCommand = {
  words: ["enroll"],
  operands: "ADDR",
  summary: "Claim an unclaimed node, and optionally send its document",
  example: "cctl enroll 10.0.0.5 --config node.yaml",
  flags: [
    { name: "code", value: "XXXX-XXXX", help: "Use this claim code from the node's console" },
    {
      name: "fingerprint",
      value: "SHA256:…",
      help: "Expect this fingerprint from the node's console (default: prompt)",
    },
    { name: "config", value: "FILE", help: "Send the document in FILE to the node (- for standard input)" },
    { name: "file", short: "f", value: "FILE", help: "Send the document in FILE (same as --config)" },
    secretFlagSpec,
    KEY_ELSEWHERE_FLAG,
    {
      name: "name",
      value: "NAME",
      help: "Set the local name (default: from the document, else its previous name)",
    },
    { name: "own-patch", help: "Allow a k0s patch that overrides settings managed by Corium" },
    { name: "wipe-own", help: "Erase the node's own data, once, where its document allows wiping" },
  ],
  run: enroll,
};

async function enroll(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [typed = ""] = args.positionals;
  const target = await context.store.resolve(typed);
  if (!target.ok) return target;
  const { address } = target.value;
  const authority = await readOperatorCa(context);
  if (!authority.ok) return authority;
  if (args.flags.has("config") && args.flags.has("file"))
    return fail("usage", "--file and --config are the same option; pass only one");
  const file = args.flags.get("file") ?? args.flags.get("config");
  const isKnown = target.value.pinned !== undefined;
  const document =
    file === undefined ? undefined : await readValidatedDocument(context, file, isKnown ? "known machine" : "new node");
  if (document !== undefined && !document.ok) return document;
  const secrets = await collectEnrollmentSecrets(context, args, document?.value);
  if (!secrets.ok) return secrets;
  const expectedFingerprint = args.flags.get("fingerprint");
  if (expectedFingerprint !== undefined && !isFingerprint(expectedFingerprint)) {
    return fail("usage", `invalid fingerprint '${expectedFingerprint}': expected SHA256: followed by 43 characters`);
  }
  const text = document && (await completeRecipients(context, document.value, readRecipientFlags(args)));
  if (text?.ok === false) return text;

  const agreed = await confirmWipeOwn(context, args);
  if (!agreed.ok) return agreed;
  const fingerprint = await obtainVerifiedFingerprint(context, target.value, expectedFingerprint);
  if (!fingerprint.ok) return fingerprint;
  const health = await callPinned(context, { address, fingerprint: fingerprint.value }, HEALTH_REQUEST);
  if (!health.ok) return health;
  const isSupported = await checkNodeRelease(formatNodeAddress(address), HEALTH_REQUEST, health.value);
  const isCurrent =
    isSupported.ok && text !== undefined ? refuseOldFounder(health.value.headers, text.value) : isSupported;
  if (!isCurrent.ok) return isCurrent;
  const response = await claimWithOrBeforeDocument(context, {
    address,
    fingerprint: fingerprint.value,
    operatorCa: authority.value,
    code: args.flags.get("code"),
    document: text?.value,
    wipes: document && listWipingEntries(document.value.document),
    headers: isKnown && document?.value.document.join !== undefined ? ACCEPT_EARLIER_VALUES : {},
    secrets: secrets.value,
    wipesOwn: args.flags.has("wipe-own"),
    isPatchAcknowledged: args.flags.has("own-patch"),
  });
  if (!response.ok) return response;
  const formattedAddress = formatNodeAddress(address);
  const pin = { address: formattedAddress, fingerprint: fingerprint.value };
  const nameOptions = { chosen: args.flags.get("name"), suggested: document?.value.name };
  const pinned = await pinAndNameNode(context, {
    typed,
    target: target.value,
    fingerprint: pin.fingerprint,
    ...nameOptions,
  });
  if (!pinned.ok) return pinned;
  const claimed = { ...pin, ...(pinned.value !== undefined && { name: pinned.value }) };
  await sendRevocationsAfterClaim(context, claimed);
  const { answer, unsent } = response.value;
  const applied = unsent && (await sendDocumentAfterClaim(context, claimed, unsent, file ?? "FILE"));
  if (applied?.ok === false) return applied;
  const enrolled = (parseJson(answer.body) ?? {}) as EnrollAnswer;
  const json =
    applied === undefined
      ? enrolled
      : { ...enrolled, firstBoot: applied.value.firstBoot, boundDisks: applied.value.boundDisks };
  const result = { body: applied === undefined ? answer.body : JSON.stringify(json), json };
  const { firstBoot } = json;
  context.io.err(formatMissingInstallWarning(firstBoot, context.paint));
  const node = await readNodeSelector(context.store, claimed);
  printResponse(context, result, ({ operation, boundDisks = [] }) => {
    const next = isInstallMissing(firstBoot)
      ? `add install to the document, then run: cctl apply ${node} -f ${escapeControlChars(file ?? "FILE")}`
      : operation === undefined
        ? `cctl status ${node}`
        : `cctl operations ${node} ${escapeControlChars(operation)} --follow`;
    const sent =
      file === undefined
        ? ""
        : `the node accepted the document from ${file === "-" ? "standard input" : escapeControlChars(file)}\n`;
    const disks = boundDisks.map((line) => `  ${escapeControlChars(line)}\n`).join("");
    return `claimed ${formattedAddress} with fingerprint ${fingerprint.value}\n${sent}${disks}Next: ${next}\n`;
  });
  return ok(cctlExitCodes.done);
}

export async function readOperatorCa({ store }: CctlContext): Promise<Result<string, AppError>> {
  const authority = await store.readText("ca");
  if (!authority.ok) return authority;
  return authority.value === undefined
    ? fail("no-ca", `no operator CA found in ${store.dir}`, { hint: "run `cctl pki init` to create one" })
    : ok(authority.value);
}

interface Claim {
  readonly address: NodeApiEndpoint;
  /** A fingerprint that the operator has verified. */
  readonly fingerprint: string;
  readonly operatorCa: string;
  readonly code?: string | undefined;
  readonly document?: string | undefined;
  /** The entries of the document that have `wipe: true`. */
  readonly wipes?: readonly string[] | undefined;
  readonly headers?: UnsentDocument["headers"];
  readonly secrets?: SecretsByName | undefined;
  readonly wipesOwn?: boolean;
  readonly isPatchAcknowledged?: boolean;
}

/**
 * Claims a node, with its document unless the node needs a recovery key first or may wipe a disk. The document and
 * its secrets are then returned as `unsent`.
 */
async function claimWithOrBeforeDocument(
  context: CctlContext,
  claim: Claim,
): Promise<Result<{ readonly answer: NodeHttpResponse; readonly unsent?: UnsentDocument }, AppError>> {
  const { document, secrets, isPatchAcknowledged, wipes = [], headers = {} } = claim;
  if (document === undefined) {
    const claimed = await claimNode(context, claim);
    return claimed.ok ? ok({ answer: claimed.value }) : claimed;
  }
  const code = await readClaimCode(context, claim.code);
  if (!code.ok) return code;
  const whole = { ...claim, code: code.value };
  const bare = { ...whole, document: undefined, secrets: undefined, isPatchAcknowledged: false };
  const body: ApplyBody = {
    document,
    ...(isPatchAcknowledged === true && { acknowledge: true }),
    ...(secrets && { secrets }),
  };
  const unsent = { body, headers, mayWipe: wipes.length > 0 };
  const send = async (isBare: boolean) => {
    // Nothing may agree to a document that the node found by itself, because the operator has given another one.
    const claimed = await sendClaim(context, isBare ? bare : whole, refuseBootstrap);
    return claimed.ok ? ok({ answer: claimed.value, ...(isBare && { unsent }) }) : claimed;
  };
  const isEncrypted = requestsEncryption(document);
  const isDeferred = isEncrypted || unsent.mayWipe;
  const first = await send(isDeferred);
  // A node with a document of its own starts on it when it is claimed, unless the claim replaces that document.
  const retryCode = isDeferred ? "would-bootstrap" : "recovery-key-missing";
  if (first.ok || first.error.code !== retryCode) return first;
  const agreed = unsent.mayWipe ? await confirmUnseenWipe(context, wipes) : ok(undefined);
  const result = agreed.ok ? await send(!isDeferred) : agreed;
  if (result.ok && isEncrypted) {
    context.io.err(
      `cctl: warning: no recovery key was sent, because the claim had to replace a document that the node already had\n  hint: run cctl luks recovery-system ${formatNodeAddress(claim.address)}\n`,
    );
  }
  return result;
}

/** Sends the claim, and prompts for the claim code if `claim` has none. The caller pins the node. */
export async function claimNode(
  context: CctlContext,
  claim: Claim,
  decideBootstrap = (plan: string) => confirmBootstrap(context, plan),
): Promise<Result<NodeHttpResponse, AppError>> {
  const code = await readClaimCode(context, claim.code);
  return code.ok ? sendClaim(context, { ...claim, code: code.value }, decideBootstrap) : code;
}

/** `decideBootstrap` is given the node's account of a document of its own, which the claim would start. */
async function sendClaim(
  context: CctlContext,
  claim: Claim,
  decideBootstrap: (plan: string) => Promise<Result<void, AppError>>,
): Promise<Result<NodeHttpResponse, AppError>> {
  const { address, document, secrets = {}, isPatchAcknowledged = false } = claim;
  const body: EnrollBody = {
    ...(claim.code === undefined ? {} : { code: claim.code }),
    operatorCA: claim.operatorCa,
    ...(document === undefined ? {} : { document }),
    ...(claim.wipesOwn === true ? { wipeOwn: true } : {}),
    ...(Object.keys(secrets).length === 0 ? {} : { secrets }),
  };
  const post = (isAcknowledged: boolean) =>
    postEnrollment(context, claim, isAcknowledged ? { ...body, acknowledge: true } : body);
  let response = await post(isPatchAcknowledged);
  if (!response.ok) return response;
  const formattedAddress = formatNodeAddress(address);
  if (response.value.status === 409 && reasonOf(response.value) === "would-bootstrap" && !isPatchAcknowledged) {
    const { message } = errorFromResponse("the node", response.value.status, parseJson(response.value.body));
    const confirmed = await decideBootstrap(escapeControlChars(message));
    if (!confirmed.ok) return confirmed;
    response = await post(true);
    if (!response.ok) return response;
  }
  if (response.value.status !== 200) {
    const json = parseJson(response.value.body);
    return {
      ok: false,
      error: { ...errorFromResponse(formattedAddress, response.value.status, json), refusal: response.value.body },
    };
  }
  return response;
}

/**
 * Returns the claim code from `--code` or a prompt. It may be absent if the node's document sets `api.insecure`; a
 * node that needs one reports that.
 */
async function readClaimCode(
  context: CctlContext,
  code: string | undefined,
): Promise<Result<string | undefined, AppError>> {
  if (code !== undefined) return ok(code);
  if (context.io.ask === undefined) return ok(undefined);
  const answer = await context.io.ask("Claim code from the node's console: ");
  if (answer === undefined) return fail("interrupted", "interrupted");
  return ok(answer.trim() === "" ? undefined : answer.trim());
}

/** Sends a request over a new connection that is pinned to the verified fingerprint. */
async function callPinned(
  context: CctlContext,
  { address, fingerprint }: Pick<Claim, "address" | "fingerprint">,
  request: NodeHttpRequest,
): Promise<Result<NodeHttpResponse, AppError>> {
  const options = { address, fingerprint, timeoutMs: connectTimeoutMs, signal: context.io.signal };
  const opened = await context.openConnection(options);
  return opened.ok ? opened.value.call(request) : opened;
}

/** An unclaimed node refuses this request, but names its release as it does in every response. */
const HEALTH_REQUEST: NodeHttpRequest = { method: "GET", path: "/v1/health", idleTimeoutMs: responseTimeoutMs };

function postEnrollment(
  context: CctlContext,
  claim: Claim,
  body: EnrollBody,
): Promise<Result<NodeHttpResponse, AppError>> {
  return callPinned(context, claim, {
    method: "POST",
    path: "/v1/enroll",
    // A machine without a clock battery does not know the time, so cctl sends its own.
    headers: { ...claim.headers, "Corium-Time": new Date(context.clock.nowMs()).toISOString() },
    body: JSON.stringify(body),
    idleTimeoutMs: responseTimeoutMs,
  });
}

const refuseBootstrap = async (plan: string): Promise<Result<void, AppError>> =>
  fail("would-bootstrap", plan, { hint: "pass --yes to claim the node anyway" });

async function confirmBootstrap(context: CctlContext, plan: string): Promise<Result<void, AppError>> {
  if (context.hasYesFlag) return ok(undefined);
  if (context.io.ask === undefined) return refuseBootstrap(plan);
  const question = "Claim the node and let it set itself up as described";
  return confirmPlan(context, { text: "", warning: `${plan}\n`, question, ifDeclined: "the node was not claimed" });
}

async function confirmWipeOwn(context: CctlContext, args: ParsedArguments): Promise<Result<void, AppError>> {
  if (!args.flags.has("wipe-own") || context.hasYesFlag) return ok(undefined);
  const noTerminal = "--wipe-own needs confirmation and there is no terminal; nothing was sent";
  return confirmPlan(context, {
    text: "",
    question: "Arrays, filesystems and systems that this node created will be erased. Type wipe-own to confirm",
    typed: {
      word: "wipe-own",
      given: undefined,
      ifNoTerminal: appError("declined", noTerminal, { hint: "pass --yes to confirm" }),
      ifDifferent: appError("declined", "not confirmed; nothing was sent"),
    },
  });
}

function reasonOf(response: NodeHttpResponse): unknown {
  const body = parseJson(response.body);
  return typeof body === "object" && body !== null && "reason" in body ? body.reason : undefined;
}
