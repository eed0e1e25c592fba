import { z } from "zod";

import { CONFIRM_WITHIN_RANGE, parseConfirmWithin } from "../../../apply/confirmation.ts";
import { documentJsonSchema } from "../../../config/json-schema.ts";
import { parseIp } from "../../../config/ip.ts";
import { ALREADY_APPLIED_TIME } from "../../../config/load.ts";
import { mergeClusterWideBlocks } from "../../../config/with-blocks.ts";
import { K0S_MANIFESTS } from "../../../k0s/paths.ts";
import { type Finding, hasErrors } from "../../../lib/core/finding.ts";
import { MAX_SECRET_BYTES } from "../../../config/secret-files.ts";
import { createLastValueCache } from "../../../lib/core/memoize.ts";
import { roleSatisfies } from "../../../lib/core/operator-role.ts";
import { err, ok, type Result } from "../../../lib/core/result.ts";
import type { Baseline, StoredDocument } from "../../../state/model.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { describeRequester } from "../../../state/requester.ts";
import type { ApplyAnswer, ConfigAnswer, ConfigReason, ConfigStatusAnswer, PreviousAnswer } from "../../../api/wire.ts";
import { runChangeExclusively } from "../one-at-a-time.ts";
import { acceptFirstBootDocument } from "../accept-document.ts";
import { addAuditRowBatched } from "../audit-batch.ts";
import { matchesIfNoneMatch, jsonWithEtag, parseEntityTags } from "../etag.ts";
import type { SuccessResponse } from "../response.ts";
import { jsonResponse, problem, Problem, problemFromRefusal, formatErrorForResponse } from "../problem.ts";
import { refuseIfCallerLockedOut } from "../address-filter.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_BODY_BYTES, defineRouteWithBody } from "../route.ts";
import {
  applyWithSecrets,
  findMissingSecretsForApply,
  refuseInvalidSecrets,
  requestSecretsSchema,
  storeSecretsWithoutDocument,
} from "../secrets.ts";
import type { ApiServices } from "../services.ts";

const applySchema = z.strictObject({
  document: z.string().optional(),
  blocks: z.string().optional().meta({
    description:
      "instead of a whole document: the addons, manifests, k0s, upgrades or backup blocks to merge into the node's document",
  }),
  coordinated: z.boolean().optional().meta({
    description:
      "the change goes to every controller: files are written now, and k0s restarts when the operation is confirmed",
  }),
  inTurn: z
    .boolean()
    .optional()
    .meta({ description: "the change is applied one node at a time to all nodes that share the setting" }),
  rotate: z.record(z.string(), z.string().max(MAX_SECRET_BYTES).nullable()).optional().meta({
    description:
      "new secret values by field, such as ha.authPass, which are rolled back with the change; null regenerates a generated key",
  }),
  move: z
    .strictObject({
      address: z
        .string()
        .refine((text) => parseIp(text) !== undefined, "expected an IP address without a prefix length")
        .optional(),
    })
    .optional()
    .meta({ description: "also change the address by which the cluster knows the node; requires confirmWithin" }),
  confirmWithin: z
    .string()
    .optional()
    .meta({
      description: `roll the change back unless the operation is confirmed within this time after it is applied: ${CONFIRM_WITHIN_RANGE.words}`,
    }),
  acknowledge: z
    .boolean()
    .optional()
    .meta({ description: "accept responsibility for the settings that the patch overrides" }),
  secrets: requestSecretsSchema.optional(),
});
type ApplyConfigRequest = z.output<typeof applySchema>;

/** Returns the ETag of a baseline. It changes with each recorded baseline, even if the document is the same. */
export const baselineEtag = (baseline: Baseline): string =>
  `"${baseline.document.id}-${baseline.inputHash.slice(0, 16)}"`;

/** Returns the ETag of GET /v1/config. Before bootstrap, it identifies the last document submitted. */
function currentEtag({ baseline, documents }: NodeStateStore): string | undefined {
  const recorded = baseline.get();
  if (recorded !== undefined) return baselineEtag(recorded);
  const latest = documents.latest();
  return latest === undefined ? undefined : `"${latest.id}"`;
}

/** Non-admins get a redacted body, so they need a different ETag. */
const redactedEtag = (etag: string): string => `${etag.slice(0, -1)}-redacted"`;

/**
 * Evaluates If-Match and If-None-Match (RFC 9110, section 13.1). Any tag in a list may match, and both the full and the
 * redacted ETag identify the document.
 */
function checkPreconditions({ services, header }: RouteContext<ApplyConfigRequest>): Problem | undefined {
  const etag = currentEtag(services.state);
  const currentTags = etag === undefined ? [] : [etag, redactedEtag(etag)];
  const ifMatchTags = parseEntityTags(header("if-match") ?? "*");
  if (ifMatchTags.length === 0) {
    const error =
      "If-Match has no valid ETag; send the ETag exactly as the node returned it, including the double quotes; nothing was changed";
    return problem(400, error, { reason: "invalid-header" });
  }
  if (!ifMatchTags.some((tag) => tag === "*" || currentTags.includes(tag))) {
    return problem(412, "another document was applied in the meantime; review the plan again", {
      reason: "changed-in-between",
    });
  }
  if (!currentTags.some((tag) => matchesIfNoneMatch(header("if-none-match"), tag))) return undefined;
  return problem(412, "the node already has a document that matches If-None-Match; nothing was changed", {
    reason: "has-document",
  });
}

export const CONFIG_ROUTES: readonly Route[] = [
  {
    id: "getConfig",
    method: "GET",
    path: "/v1/config",
    role: "readonly",
    summary: "Get the node's current document; non-admin roles see fingerprints instead of secrets",
    refuses: { 404: "the node has no document yet" },
    hasEtag: true,
    run: handleGetConfig,
  },
  {
    id: "getPreviousConfig",
    method: "GET",
    path: "/v1/config/previous",
    role: "admin",
    summary: "Get the node's previous document, so that it can be applied again",
    refuses: { 404: "the node has no previous document" },
    run: handleGetPreviousConfig,
  },
  {
    id: "getConfigStatus",
    method: "GET",
    path: "/v1/config/status",
    role: "readonly",
    summary: "Get the configuration status (in-sync, pending or drifted), with reasons, required actions and diffs",
    run: handleGetConfigStatus,
  },
  {
    id: "getConfigSchema",
    method: "GET",
    path: "/v1/config/schema",
    role: "readonly",
    summary: "Get the document's JSON Schema for this node's version",
    hasEtag: true,
    needsNoState: true,
    run: () => jsonWithEtag(documentJsonSchema()),
  },
  defineRouteWithBody({
    id: "applyConfig",
    method: "POST",
    path: "/v1/config",
    role: "admin",
    summary: "Apply a document: the initial configuration before bootstrap, a gated change afterward",
    refuses: { 412: "the If-Match or If-None-Match precondition failed: another document was applied in the meantime" },
    hasEtag: true,
    query: [{ name: "dryRun", type: "boolean", description: "if true, return the plan without changing anything" }],
    schema: applySchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handleApplyConfig,
  }),
];

/** Returns lazy builders for the two responses of GET /v1/config: the full one for admins and the redacted one. */
function createConfigResponses({ state, config }: ApiServices) {
  const stored: StoredDocument | undefined = state.baseline.get()?.document ?? state.documents.latest();
  if (stored === undefined) return undefined;
  const etag = currentEtag(state) ?? "";
  const response: ConfigAnswer = {
    document: stored.text,
    sha256: stored.sha256,
    at: new Date(stored.atMs).toISOString(),
    etag,
  };
  let [whole, redacted]: (SuccessResponse<200, ConfigAnswer> | undefined)[] = [];
  return {
    etag,
    whole: () => (whole ??= jsonResponse(200, response, { etag })),
    redacted: () =>
      (redacted ??= jsonResponse(
        200,
        { ...response, document: config.redact(stored.text) },
        { etag: redactedEtag(etag) },
      )),
  };
}

const cachedConfigResponses = new WeakMap<
  ApiServices,
  ReturnType<typeof createLastValueCache<ReturnType<typeof createConfigResponses>>>
>();

async function handleGetConfig({ services, role, requester, header }: RouteContext): Promise<RouteResult<"getConfig">> {
  const responses = cachedConfigResponses.getOrInsertComputed(services, createLastValueCache)(
    services.state.revision(),
    () => createConfigResponses(services),
  );
  if (responses === undefined) {
    return problem(404, "this node has no document yet; give it one with `cctl apply`", { reason: "unconfigured" });
  }
  if (!roleSatisfies(role, "admin")) return responses.redacted();
  // The document holds secrets, so the audit records who read it.
  if (!matchesIfNoneMatch(header("if-none-match"), responses.etag)) {
    const atMs = services.host.clock.nowMs();
    await addAuditRowBatched(services.state, {
      atMs,
      requester,
      route: "GET /v1/config",
      status: 200,
      outcome: "done",
    });
  }
  return responses.whole();
}

async function handleGetConfigStatus({ services, role }: RouteContext): Promise<RouteResult<"getConfigStatus">> {
  const baseline = services.state.baseline.get();
  const { state, reasons } = await services.status.config();
  const response: ConfigStatusAnswer = {
    state,
    reasons: roleSatisfies(role, "admin") ? reasons : reasons.map(withoutPrivateDiff),
    ...(baseline === undefined ? {} : { etag: baselineEtag(baseline) }),
  };
  return jsonResponse(200, response);
}

/**
 * Removes diffs that could show add-on values, patches or manifests. Only admins may see those, as in GET /v1/config.
 */
function withoutPrivateDiff(reason: ConfigReason): ConfigReason {
  const { diff: _, ...rest } = reason;
  return reason.path?.startsWith("/etc/k0s/") === true || reason.path?.startsWith(K0S_MANIFESTS) === true
    ? rest
    : reason;
}

/**
 * Returns the newest document that is older than the running one and differs from it. Applying the previous document
 * twice therefore restores the current one.
 */
function handleGetPreviousConfig({ services, requester }: RouteContext): RouteResult<"getPreviousConfig"> {
  const { state, host } = services;
  const running = state.baseline.get()?.document;
  const stored = state.documents.list().find(
    ({ id, sha256, text }) =>
      running !== undefined &&
      id < running.id &&
      sha256 !== running.sha256 &&
      // A document without a role dates from before bootstrap and cannot be restored.
      services.config.parse(text, ALREADY_APPLIED_TIME).document?.role !== undefined,
  );
  if (stored === undefined) {
    return problem(404, "this node has no previous document", { reason: "no-previous" });
  }
  const atMs = host.clock.nowMs();
  state.audit.add({ atMs, requester, route: "GET /v1/config/previous", status: 200, outcome: "done" });
  const { text, sha256 } = stored;
  const at = new Date(stored.atMs).toISOString();
  return jsonResponse(200, {
    document: text,
    sha256,
    at,
    by: describeRequester(stored.requester),
  } satisfies PreviousAnswer);
}

async function handleApplyConfig(context: RouteContext<ApplyConfigRequest>): Promise<RouteResult<"applyConfig">> {
  const { services, body, requester, isDryRun } = context;
  const { confirmWithin } = body;
  const confirmWithinMs = confirmWithin === undefined ? undefined : parseConfirmWithin(confirmWithin);
  if (confirmWithin !== undefined && confirmWithinMs === undefined) {
    return problem(
      400,
      `confirmWithin must be ${CONFIRM_WITHIN_RANGE.words}; got ${JSON.stringify(confirmWithin.slice(0, 40))}`,
      {
        reason: "invalid-body",
      },
    );
  }
  const { secrets = {} } = body;
  const refusedSecrets = refuseInvalidSecrets(secrets);
  if (refusedSecrets !== undefined) return refusedSecrets;
  if (!isDryRun && Object.keys(secrets).length > 0) context.note(`secrets: ${Object.keys(secrets).join(", ")}`);
  if (isOnlySecrets(body)) {
    const result = await runChangeExclusively(services, () => storeSecretsWithoutDocument(services, secrets, isDryRun));
    return result instanceof Problem ? result : jsonResponse(200, result);
  }
  const text = resolveDocumentText(context);
  if (!text.ok) return text.error;
  if (services.state.baseline.get() === undefined) {
    const { findings, document } = services.config.parse(text.value);
    if (document === undefined || hasErrors(findings)) return invalidDocumentProblem(findings);
    if (body.rotate !== undefined) {
      return problem(409, "secrets cannot be rotated before bootstrap; send the values in secrets instead", {
        reason: "no-baseline",
      });
    }
    if (body.move !== undefined) {
      return problem(
        409,
        "this node is not in a cluster yet, so there is no address to move; set its links with `cctl apply`",
        {
          reason: "no-baseline",
        },
      );
    }
    if (confirmWithinMs !== undefined && !isDryRun) {
      return problem(409, "there is nothing to roll back to before bootstrap; omit confirmWithin", {
        reason: "no-baseline",
      });
    }
    return runChangeExclusively(
      services,
      async () => checkPreconditions(context) ?? (await acceptBeforeBootstrap(context, text.value, isDryRun)),
    );
  }
  const stale = checkPreconditions(context);
  if (stale !== undefined) return stale;

  const request = {
    text: text.value,
    ownPatch: body.acknowledge === true,
    isDryRun,
    secrets,
    ...(body.coordinated === true ? { isCoordinated: true } : {}),
    ...(body.inTurn === true ? { isInTurn: true } : {}),
    ...(body.rotate === undefined ? {} : { rotate: body.rotate }),
    ...(body.move === undefined ? {} : { move: body.move }),
    ...(confirmWithinMs === undefined ? {} : { confirmWithinMs }),
    requester,
  };
  const outcome = await applyWithSecrets(services, isDryRun ? {} : secrets, {
    plan: () => services.apply.apply({ ...request, isDryRun: true }),
    run: () => services.apply.apply(request),
  });
  if (outcome instanceof Problem) return outcome;
  if (outcome.kind === "refused") return problemFromRefusal(outcome);
  const newBaseline = services.state.baseline.get();
  const etag = newBaseline === undefined ? undefined : baselineEtag(newBaseline);
  const { document } = isDryRun ? services.config.parse(text.value, ALREADY_APPLIED_TIME) : {};
  const missing = document === undefined ? {} : await findMissingSecretsForApply(services, document, outcome.answer);
  const response = { ...outcome.answer, ...missing, ...(etag === undefined ? {} : { etag }) };
  return jsonResponse(200, response, etag === undefined ? {} : { etag });
}

const isOnlySecrets = ({ secrets = {}, ...others }: ApplyConfigRequest): boolean =>
  Object.keys(secrets).length > 0 && Object.keys(others).length === 0;

const invalidDocumentProblem = (problems: readonly Finding[]): Problem =>
  problem(400, "the document is invalid, and nothing was changed; see problems", {
    reason: "invalid-document",
    problems,
  });

/** Returns the submitted document, or the node's current document with the submitted blocks merged in. */
function resolveDocumentText({ services, body }: RouteContext<ApplyConfigRequest>): Result<string, Problem> {
  const { document, blocks } = body;
  if ((document === undefined) === (blocks === undefined)) {
    return err(problem(400, "the request must contain exactly one of document and blocks", { reason: "invalid-body" }));
  }
  if (blocks === undefined) return ok(document ?? "");
  const currentText = services.state.baseline.get()?.document.text;
  if (currentText === undefined) {
    return err(
      problem(409, "blocks can only be applied to a node in service; send this node a whole document", {
        reason: "no-baseline",
      }),
    );
  }
  const { findings } = services.config.parse(blocks);
  if (hasErrors(findings)) return err(invalidDocumentProblem(findings));
  const composed = mergeClusterWideBlocks(currentText, blocks);
  if (composed.ok) return composed;
  const { code } = composed.error;
  return err(problem(code === "blocks" ? 400 : 409, formatErrorForResponse(composed.error), { reason: code }));
}

/**
 * Handles a document on a node without a baseline: it becomes the first-priority document source, and bootstrap is
 * restarted with it.
 */
async function acceptBeforeBootstrap(
  context: RouteContext<ApplyConfigRequest>,
  text: string,
  isDryRun: boolean,
): Promise<RouteResult<"applyConfig">> {
  const { services, requester } = context;
  const { findings, document } = services.config.parse(text);
  const lockOut = refuseIfCallerLockedOut(document, context.requestContext);
  if (lockOut !== undefined) return lockOut;
  const consequence =
    document?.role === undefined
      ? "the document has no role, so the node keeps waiting for one"
      : `the node takes the role ${document.role} in cluster ${document.cluster.name}`;
  const response: ApplyAnswer = {
    status: isDryRun ? "planned" : "applied",
    ...(document?.role === undefined ? {} : { role: document.role }),
    fields: [],
    restarted: [],
    files: [],
    consequences: [consequence],
    warnings: findings,
  };
  const { secrets = {} } = context.body;
  if (isDryRun)
    return jsonResponse(200, {
      ...response,
      ...(document === undefined ? {} : await findMissingSecretsForApply(services, document)),
    });
  const refused = await acceptFirstBootDocument(services, text, requester, "apply", secrets);
  const names = Object.keys(secrets);
  return refused ?? jsonResponse(200, names.length === 0 ? response : { ...response, secrets: names });
}
