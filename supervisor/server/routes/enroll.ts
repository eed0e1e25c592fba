/**
 * Enrollment claims an unowned node by giving it the CA whose operators it will trust. This route cannot undo a claim.
 */
import type { HonoRequest } from "hono";
import { z } from "zod";

import type { Document } from "../../../config/document.ts";
import { hasErrors } from "../../../lib/core/finding.ts";
import type { Result } from "../../../lib/core/result.ts";
import { err, ok } from "../../../lib/core/result.ts";
import type { OperatorCa } from "../../../lib/pki/authority.ts";
import { validateNewOperatorCa } from "../../../lib/pki/authority.ts";
import { storeSecrets } from "../../../provision/machine/store-secrets.ts";
import type { Requester } from "../../../api/records.ts";
import { describeRequester } from "../../../state/requester.ts";
import { recordConfirmedLink } from "../../first-boot/node-link.ts";
import { recordConfirmedDisks } from "../../first-boot/confirmed-disks.ts";
import { recordWipeOwnConsent } from "../../node/storage/wipe-own-consent.ts";
import { acceptsClaimInService } from "../../node/identity/late-claim.ts";
import { isProvisioning } from "../accept-document.ts";
import { validateBody, readJsonBody } from "../body.ts";
import { setClockFromEnrollingClient, CLIENT_TIME_HEADER } from "../clock.ts";
import type { EnrollAnswer } from "../../../api/wire.ts";
import type { ClaimCodeVerifier } from "../enrollment.ts";
import { explainMissingInstall } from "../first-boot-plan.ts";
import type { RequestContext } from "../http-server.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { describeBoundDisks, inspectSelectedDisks } from "../plan-confirmation.ts";
import { jsonResponse, problem, type ErrorResponse, formatErrorForResponse } from "../problem.ts";
import { refuseIfCallerLockedOut, refuseIfFirewallBlocksCaller } from "../address-filter.ts";
import { refuseIfRecoveryKeyMissing } from "../require-recovery-key.ts";
import { refuseOversizedBody, refuseInvalidSecrets, requestSecretsSchema } from "../secrets.ts";
import type { RouteResult } from "../reply.ts";
import { type RouteContext, MAX_DOCUMENT_AND_CHARTS_BODY_BYTES } from "../route.ts";
import type { ApiServices } from "../services.ts";
import { parseFirstDocument } from "../parse-first-document.ts";

export const ENROLL_URL_PATH = "/v1/enroll";

export const ALREADY_CLAIMED_RESPONSE = problem(
  409,
  "this node is already claimed; if you claimed it and the response was lost, run `cctl trust ADDR` to add it to your node list",
  { reason: "claimed" },
);

const PROVISIONING_RESPONSE = problem(
  409,
  "this node is being provisioned; claim it without a document, or wait until provisioning finishes or fails",
  { reason: "busy" },
);

const codeSchema = z.object({ code: z.string().optional() });

export const claimRequestSchema = z.strictObject({
  code: z.string().optional(),
  operatorCA: z.string(),
  document: z.string().optional(),
  acknowledge: z.boolean().optional(),
  /** Consents once to wiping data that this node itself created, wherever its document says wipe. */
  wipeOwn: z.boolean().optional(),
  secrets: requestSecretsSchema.optional(),
});
type EnrollRequest = z.output<typeof claimRequestSchema>;

/** Only this many wrong codes are audited, so that guessing cannot fill the disk. The throttle keeps counting. */
const AUDITED_WRONG_CODES = 100;
const wrongCodeCounts = new WeakMap<ApiServices, number>();

export async function handleNodeClaimRequest(
  services: ApiServices,
  request: HonoRequest,
  requestContext: RequestContext,
): Promise<RouteResult<"enroll">> {
  const { state, enrollment } = services;
  if (services.stateProblem !== undefined) {
    return problem(503, formatErrorForResponse(services.stateProblem), { reason: services.stateProblem.code });
  }
  const refusal = refuseIfClaimed(state);
  if (refusal !== undefined) return refusal;
  if (enrollment === undefined)
    return problem(409, "this node is not accepting claims right now", { reason: "not-claimable" });

  const rawBody = await readJsonBody(request, requestContext, MAX_DOCUMENT_AND_CHARTS_BODY_BYTES);
  if (!rawBody.ok) return rawBody.error;
  const refused = await checkCode(services, enrollment, rawBody.value, requestContext);
  if (refused !== undefined) return refused;
  const checked = validateBody(claimRequestSchema, rawBody.value);
  if (!checked.ok) return checked.error;
  const body = checked.value as EnrollRequest;
  const oversized = refuseOversizedBody(body);
  if (oversized !== undefined) return oversized;
  // Check again under the lock: another claim may have won, and the loser's document must not be written.
  return runApiChangeExclusively(services, async () => {
    const lateRefusal = refuseIfClaimed(state);
    if (lateRefusal !== undefined) return lateRefusal;
    // Set the clock first, because the validity of the CA and the document depends on it.
    const time = request.header(CLIENT_TIME_HEADER);
    if (time !== undefined && !hasReliedOnClock(state)) {
      await setClockFromEnrollingClient(services, time, `the client claiming the node from ${requestContext.address}`);
    }
    return claimNode({ services, header: (name) => request.header(name) }, enrollment, body, requestContext);
  });
}

function refuseIfClaimed(state: ApiServices["state"]): ErrorResponse | undefined {
  if (state.claim.get() !== undefined) return ALREADY_CLAIMED_RESPONSE;
  // Invariant 2: a cluster member cannot be claimed over the network unless it was re-keyed at its console, or has
  // started without an owner.
  if (!isClusterMember(state) || acceptsClaimInService(state)) return undefined;
  return problem(
    409,
    "this node is in service and can no longer be claimed over the network; use its console, or reset it",
    {
      reason: "in-service",
    },
  );
}

/** Checks the claim code. This must happen before anything else in the body is validated. */
async function checkCode(
  services: ApiServices,
  enrollment: ClaimCodeVerifier,
  body: unknown,
  requestContext: RequestContext,
): Promise<ErrorResponse | undefined> {
  if (enrollment.isInsecure()) return undefined;
  const parsed = codeSchema.safeParse(body);
  const code = (parsed.success ? parsed.data.code : undefined) ?? "";
  // A missing code is not counted as a guess, or a script that omits it would use up the attempts of someone who has
  // it.
  if (code.trim() === "")
    return problem(401, "the claim code is missing; it is shown on the node's console", { reason: "no-code" });
  const attempt = await enrollment.attempt(code);
  if (attempt.kind === "right") return undefined;
  if (attempt.kind === "throttled") {
    const seconds = Math.ceil(attempt.waitMs / 1000);
    return problem(
      429,
      `too many wrong claim codes: the node allows one attempt every 10 s across all clients; retry in ${seconds} s`,
      { reason: "throttled" },
      { "retry-after": String(seconds) },
    );
  }
  const count = (wrongCodeCounts.get(services) ?? 0) + 1;
  wrongCodeCounts.set(services, count);
  if (count <= AUDITED_WRONG_CODES) auditEnrollment(services, anonymousRequester(requestContext), 401, "wrong-code");
  return problem(401, "the claim code is wrong; the correct code is shown on the node's console", {
    reason: "wrong-code",
  });
}

/** A node counts as a cluster member from the first start of k0s, not only once bootstrap has finished. */
function isClusterMember(state: ApiServices["state"]): boolean {
  if (state.baseline.get() !== undefined || state.meta.get("in-service-at-ms") !== undefined) return true;
  return state.operations.hasStarted("k0s:start");
}

/**
 * Returns true if certificates may have been issued with this node's clock. After that, the clock is changed only on
 * explicit request.
 */
export const hasReliedOnClock = (state: ApiServices["state"]): boolean =>
  isClusterMember(state) ||
  (state.operations.running()?.steps.some(({ id, state: at }) => id === "clock" && at === "done") ?? false);

async function claimNode(
  context: Pick<RouteContext, "services" | "header">,
  enrollment: ClaimCodeVerifier,
  body: EnrollRequest,
  requestContext: RequestContext,
): Promise<RouteResult<"enroll">> {
  const { services } = context;
  const { state, host } = services;
  const nowMs = host.clock.nowMs();
  const authority = validateNewOperatorCa(body.operatorCA, Math.max(nowMs, state.meta.timeFloorMs()));
  if (!authority.ok) {
    const { code, message, hint } = authority.error;
    const finding = {
      severity: "error" as const,
      code,
      path: "operatorCA",
      message,
      ...(hint === undefined ? {} : { hint }),
    };
    return problem(400, formatErrorForResponse(authority.error), { reason: code, problems: [finding] });
  }
  if (body.document !== undefined && (await isProvisioning(services))) return PROVISIONING_RESPONSE;
  const isReclaimed = isClusterMember(state);
  if (isReclaimed && (body.document !== undefined || body.wipeOwn === true || body.secrets !== undefined)) {
    return problem(
      409,
      "this node is in service: claim it without a document, then apply the document with `cctl apply`",
      {
        reason: "in-service",
      },
    );
  }
  const refusedSecrets = refuseInvalidSecrets(body.secrets);
  if (refusedSecrets !== undefined) return refusedSecrets;
  if (body.document !== undefined || Object.keys(body.secrets ?? {}).length > 0) {
    const hint = "claim it without them, run `cctl luks recovery-system NODE`, then send them with `cctl apply`";
    const noRecoveryKey = await refuseIfRecoveryKeyMissing(services, hint);
    if (noRecoveryKey !== undefined) return noRecoveryKey;
  }
  const ownDocumentRefusal = isReclaimed ? undefined : await checkOwnDocument(services, body, requestContext);
  if (ownDocumentRefusal !== undefined) return ownDocumentRefusal;
  const sentDocument = checkSentDocument(context, body, authority.value);
  if (!sentDocument.ok) return sentDocument.error;
  const lockOut = refuseIfCallerLockedOut(sentDocument.value, requestContext);
  if (lockOut !== undefined) return lockOut;
  const disks =
    sentDocument.value === undefined ? [] : await inspectSelectedDisks(services, sentDocument.value, body.secrets);
  // The inspection takes seconds, in which a waiting bootstrap may have started on its own document.
  if (disks.length > 0 && (await isProvisioning(services))) return PROVISIONING_RESPONSE;

  const { pem, fingerprint } = authority.value;
  const requester: Requester = {
    kind: "operator",
    name: "",
    role: "admin",
    fingerprint,
    address: requestContext.address,
  };
  // Store the secrets before the document, so that whoever reads the document finds them.
  const stored = await storeSecrets(host, body.secrets ?? {});
  if (!stored.ok) return problem(503, formatErrorForResponse(stored.error), { reason: "not-written" });
  if (body.document !== undefined) {
    recordConfirmedDisks(state, body.document, disks);
    recordConfirmedLink(state, body.document, undefined);
    const written = await host.files.write(services.paths.config, body.document, { mode: 0o600 });
    if (!written.ok) return problem(503, formatErrorForResponse(written.error), { reason: "not-written" });
  }
  const isInsecure = enrollment.isInsecure();
  const recorded = state.transaction(() => {
    const claimed = state.claim.record({
      operatorCA: pem,
      fingerprint,
      atMs: nowMs,
      by: isInsecure ? "insecure" : "enroll",
    });
    if (!claimed.ok) return claimed;
    state.meta.remove("re-keyed");
    state.meta.remove("late-claim");
    if (body.wipeOwn === true) recordWipeOwnConsent(state, { atMs: nowMs, by: describeRequester(requester) });
    if (body.document !== undefined) {
      state.documents.add({ text: body.document, atMs: nowMs, requester, origin: "enroll" });
    }
    state.events.add({
      atMs: nowMs,
      kind: "claimed",
      severity: isInsecure ? "warning" : "info",
      message: `claimed by ${fingerprint} from ${requestContext.address}${isInsecure ? ", without a claim code" : ""}`,
    });
    return claimed;
  });
  if (!recorded.ok) return ALREADY_CLAIMED_RESPONSE;
  auditEnrollment(services, requester, 200, isInsecure ? "claimed-insecurely" : "claimed");
  // The claim holds even if these steps fail: the code is useless now, and bootstrap checks again at every boot.
  await enrollment.close();
  if (!isReclaimed) await services.bootstrap.startUnlessRunning();
  const operation = state.operations.running()?.id;
  const response: EnrollAnswer = {
    enrolled: true,
    operatorCA: fingerprint,
    ...(operation === undefined ? {} : { operation }),
    ...describeBoundDisks(disks),
    ...(sentDocument.value === undefined ? {} : await explainMissingInstall(services, sentDocument.value)),
  };
  return jsonResponse(200, response);
}

/**
 * Requires acknowledgement if the node would bootstrap from its own document as soon as it is claimed, and refuses if
 * that document's firewall would block the caller.
 */
async function checkOwnDocument(
  services: ApiServices,
  body: EnrollRequest,
  requestContext: RequestContext,
): Promise<ErrorResponse | undefined> {
  if (body.document !== undefined) return undefined;
  const own = await services.config.findOwn();
  if (own.kind !== "found") return undefined;
  const { document } = services.config.parse(own.text);
  if (document?.role === undefined || document.api?.awaitConfig === true) return undefined;
  const hint = `send a document that includes it in place of ${own.origin}`;
  const lockOut = refuseIfFirewallBlocksCaller(document, requestContext, hint);
  // A node that is being provisioned accepts no other document, and refusing the claim would leave it without an owner.
  if (lockOut !== undefined && !(await isProvisioning(services))) return lockOut;
  if (body.acknowledge === true) return undefined;
  const name = document.node.name === undefined ? "" : ` named ${document.node.name}`;
  return problem(
    409,
    `once claimed, this node bootstraps immediately from ${own.origin} as a ${document.role} node${name} in cluster ${document.cluster.name}; acknowledge this, or send a different document`,
    { reason: "would-bootstrap" },
  );
}

function checkSentDocument(
  context: Pick<RouteContext, "services" | "header">,
  body: EnrollRequest,
  authority: OperatorCa,
): Result<Document | undefined, ErrorResponse> {
  if (body.document === undefined) return ok(undefined);
  const { findings, document } = parseFirstDocument(context, body.document);
  if (document === undefined || hasErrors(findings)) {
    return err(
      problem(400, "the document is invalid, and nothing was changed", {
        reason: "invalid-document",
        problems: findings,
      }),
    );
  }
  const inline = document.api?.operatorCA;
  if (inline === undefined) return ok(document);
  const other = validateNewOperatorCa(inline, context.services.host.clock.nowMs());
  if (other.ok && other.value.fingerprint === authority.fingerprint) return ok(document);
  return err(
    problem(
      400,
      "the operator CA in the document differs from the one in the claim; use the same CA, or remove it from the document",
      {
        reason: "other-ca",
        problems: [
          { severity: "error", code: "conflict", path: "api.operatorCA", message: "differs from the CA in the claim" },
        ],
      },
    ),
  );
}

const anonymousRequester = (requestContext: RequestContext): Requester => ({
  kind: "operator",
  name: "",
  role: "readonly",
  fingerprint: "",
  address: requestContext.address,
});

function auditEnrollment(services: ApiServices, requester: Requester, status: number, outcome: string): void {
  services.state.audit.add({
    atMs: services.host.clock.nowMs(),
    requester,
    route: `POST ${ENROLL_URL_PATH}`,
    status,
    outcome,
  });
}
