/** Declares the /v1/config routes, and handles those that only read. */
import { buildDocumentJsonSchema } from "../../../config/json-schema.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../../config/load.ts";
import { K0S_MANIFESTS_DIR } from "../../../k0s/paths.ts";
import { createLastValueCache } from "../../../lib/core/memoize.ts";
import { roleSatisfies } from "../../../lib/core/operator-role.ts";
import type { StoredDocument } from "../../../state/model.ts";
import { describeRequester } from "../../../state/requester.ts";
import type { ConfigAnswer, ConfigReason, ConfigStatusAnswer, PreviousAnswer } from "../../../api/wire.ts";
import { addAuditRowBatched } from "../audit-batch.ts";
import { matchesIfNoneMatch, jsonWithEtag } from "../etag.ts";
import type { SuccessResponse } from "../response.ts";
import { jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_AND_CHARTS_BODY_BYTES, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";
import { baselineEtag, currentEtag, redactedEtag } from "../config-etag.ts";
import { applyRequestBodySchema, handleApplyConfig } from "./config-apply.ts";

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
    run: () => jsonWithEtag(buildDocumentJsonSchema()),
  },
  defineRouteWithBody({
    id: "applyConfig",
    method: "POST",
    path: "/v1/config",
    role: "admin",
    summary: "Apply a document: the initial configuration before bootstrap, a gated change afterward",
    refuses: {
      412: "If-Match, If-None-Match or the confirmation does not hold: the document or the disks have changed",
    },
    hasEtag: true,
    query: [{ name: "dryRun", type: "boolean", description: "if true, return the plan without changing anything" }],
    schema: applyRequestBodySchema,
    limitBytes: MAX_DOCUMENT_AND_CHARTS_BODY_BYTES,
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
    inherited: state.baseline.inherited(),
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
  return reason.path?.startsWith("/etc/k0s/") === true || reason.path?.startsWith(K0S_MANIFESTS_DIR) === true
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
      services.config.parse(text, NOW_MS_FOR_APPLIED_DOCUMENT).document?.role !== undefined,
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
