/** Handles POST /v1/config, which applies a document before or after bootstrap. */
import { z } from "zod";
import { CONFIRM_WITHIN_RANGE, parseConfirmWithin } from "../../../api/confirmation.ts";
import type { ApplyMode } from "../../../apply/mode.ts";
import { parseIp } from "../../../config/values/ip.ts";
import { isDnsLabel } from "../../../config/values/names.ts";
import { hostnameOrIpSchema } from "../../../config/schema/fields.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../../config/load.ts";
import { mergeClusterWideBlocks } from "../../../config/edit/with-blocks.ts";
import { type Finding, hasErrors } from "../../../lib/core/finding.ts";
import { MAX_SECRET_BYTES } from "../../../config/secrets/secret-files.ts";
import { err, type Result, ok } from "../../../lib/core/result.ts";
import type { ApplyAnswer } from "../../../api/wire.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { acceptFirstBootDocument } from "../accept-document.ts";
import { describeFirstBootConsequence, explainMissingInstall, previewFirstBoot } from "../first-boot-plan.ts";
import { matchesIfNoneMatch, parseEntityTags } from "../etag.ts";
import { jsonResponse, problem, ErrorResponse, refusalToResponse, formatErrorForResponse } from "../problem.ts";
import { refuseIfCallerLockedOut } from "../address-filter.ts";
import { refuseIfRecoveryKeyMissing } from "../require-recovery-key.ts";
import type { RouteResult } from "../reply.ts";
import type { RouteContext } from "../route.ts";
import {
  pruneChartFilesAfterApply,
  refuseOversizedBody,
  storeSecretsAndApply,
  findMissingSecretsForApply,
  refuseInvalidSecrets,
  requestSecretsSchema,
  storeSecretsWithoutDocument,
} from "../secrets.ts";
import { isResetInProgress } from "../../node/lifecycle/reset-files.ts";
import { baselineEtag, currentEtag, redactedEtag } from "../config-etag.ts";
import {
  STALE_PLAN_RESPONSE,
  computePlanConfirmation,
  describeBoundDisks,
  findLinkInConfirmation,
} from "../plan-confirmation.ts";
import { readK0sConsentHeader } from "../k0s-consent.ts";
import { parseProposedDocument } from "../../../diff/proposal.ts";
import { parseFirstDocument } from "../parse-first-document.ts";

export const applyRequestBodySchema = z.strictObject({
  document: z.string().optional(),
  blocks: z.string().optional().meta({
    description:
      "instead of a whole document: the addons, manifests, volumes, k0s, kubernetes, upgrades or backup blocks to merge into the node's document",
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
      skipQuorumCheck: z
        .boolean()
        .optional()
        .meta({ description: "in a dry run, do not require the other controllers to be reachable yet" }),
      withCluster: z.strictObject({ apiHost: hostnameOrIpSchema.optional() }).optional().meta({
        description:
          "all machines move to another subnet: cluster.endpoint and ha.virtualIP may change, and a worker switches to apiHost",
      }),
    })
    .optional()
    .meta({ description: "also change the address by which the cluster knows the node; requires confirmWithin" }),
  grow: z.strictObject({ endpoint: hostnameOrIpSchema.optional() }).optional().meta({
    description:
      "also give the cluster a shared endpoint: its only controller may add ha and change cluster.endpoint, and a worker switches to the endpoint",
  }),
  tunnel: z.boolean().optional().meta({
    description:
      "also add, remove or recreate WireGuard interfaces that Kubernetes does not run over; requires confirmWithin",
  }),
  confirmWithin: z
    .string()
    .optional()
    .meta({
      description: `roll the change back unless the operation is confirmed within this time after it is applied: ${CONFIRM_WITHIN_RANGE.words}`,
    }),
  confirmation: z.string().optional().meta({
    description: "firstBoot.confirmation from a dry run; the node refuses if its document or disks have changed since",
  }),
  acknowledge: z
    .boolean()
    .optional()
    .meta({ description: "accept responsibility for the settings that the patch overrides" }),
  prune: z
    .array(z.string().refine(isDnsLabel, "expected the name of a manifest stack"))
    .readonly()
    .optional()
    .meta({ description: "the manifest stacks from which the document may drop objects, which k0s then deletes" }),
  secrets: requestSecretsSchema.optional(),
  prefer: z.record(z.string(), z.string()).optional().meta({
    description: "for the subject `datastore`, the side that the first boot takes if a reused disk holds one",
  }),
  expectedCluster: z
    .strictObject({
      id: z.hex().min(8).optional(),
      backup: z.string().max(255).optional(),
      hasWorkers: z.boolean().optional(),
    })
    .optional()
    .meta({ description: "the first boot stops unless a datastore on a reused disk is the newest of this cluster" }),
});
type ApplyConfigRequest = z.output<typeof applyRequestBodySchema>;

export async function handleApplyConfig(
  context: RouteContext<ApplyConfigRequest>,
): Promise<RouteResult<"applyConfig">> {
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
  if (body.grow !== undefined && body.move !== undefined) {
    return problem(400, "grow and move cannot be used together; move the node first", { reason: "not-together" });
  }
  if (body.tunnel === true && (body.grow ?? body.move ?? body.rotate) !== undefined) {
    const error = "tunnel cannot be used together with grow, move or rotate; change the tunnel in a separate apply";
    return problem(400, error, { reason: "not-together" });
  }
  const { secrets = {} } = body;
  const refusedSecrets = refuseOversizedBody(body) ?? refuseInvalidSecrets(secrets);
  if (refusedSecrets !== undefined) return refusedSecrets;
  // A node that keeps its claim is reachable while its reset resumes, and the reset would erase what it is sent.
  if (services.state.baseline.get() === undefined && (await isResetInProgress(services.host, services.paths)))
    return problem(409, "the node is being reset; wait for its reboot, or run `cctl reset` again if the reset failed", {
      reason: "busy",
    });
  const noRecoveryKey = isDryRun ? undefined : await refuseIfRecoveryKeyMissing(services);
  if (noRecoveryKey !== undefined) return noRecoveryKey;
  if (!isDryRun && Object.keys(secrets).length > 0) context.note(`secrets: ${Object.keys(secrets).join(", ")}`);
  if (isOnlySecrets(body)) {
    const result = await runApiChangeExclusively(
      services,
      async () => checkPreconditions(context) ?? (await storeSecretsWithoutDocument(services, secrets, isDryRun)),
    );
    return result instanceof ErrorResponse ? result : jsonResponse(200, result);
  }
  const text = resolveDocumentText(context);
  if (!text.ok) return text.error;
  if (services.state.baseline.get() === undefined) {
    const { findings, document } = parseFirstDocument(context, text.value);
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
    return runApiChangeExclusively(
      services,
      async () => checkPreconditions(context) ?? (await acceptBeforeBootstrap(context, text.value, isDryRun)),
    );
  }
  // Only the plan of a first boot has a confirmation, so the node has entered service since that plan.
  if (body.confirmation !== undefined) return STALE_PLAN_RESPONSE;
  const stale = checkPreconditions(context);
  if (stale !== undefined) return stale;

  const request = {
    text: text.value,
    acknowledgesPatch: body.acknowledge === true,
    prune: body.prune && [...new Set(body.prune)],
    isDryRun,
    secrets,
    ...(body.coordinated === true ? { isCoordinated: true } : {}),
    ...(body.inTurn === true ? { isRollingStep: true } : {}),
    ...(body.rotate === undefined ? {} : { rotate: body.rotate }),
    mode: modeOf(body),
    ...(confirmWithinMs === undefined ? {} : { confirmWithinMs }),
    caller: { address: context.requestContext.address, calledAt: context.requestContext.calledAt },
    requester,
  };
  const outcome = await storeSecretsAndApply(services, isDryRun ? {} : secrets, {
    plan: () => services.apply.apply({ ...request, isDryRun: true }),
    run: () => services.apply.apply(request),
  });
  if (outcome instanceof ErrorResponse) return outcome;
  if (outcome.kind === "refused") return refusalToResponse(outcome);
  if (!isDryRun) await pruneChartFilesAfterApply(services, text.value, outcome.answer);
  const newBaseline = services.state.baseline.get();
  const etag = newBaseline === undefined ? undefined : baselineEtag(newBaseline);
  const { document } = isDryRun ? services.config.parse(text.value, NOW_MS_FOR_APPLIED_DOCUMENT) : {};
  const missing = document === undefined ? {} : await findMissingSecretsForApply(services, document, outcome.answer);
  const response = { ...outcome.answer, ...missing, ...(etag === undefined ? {} : { etag }) };
  return jsonResponse(200, response, etag === undefined ? {} : { etag });
}

const modeOf = ({ move, grow, tunnel }: ApplyConfigRequest): ApplyMode =>
  (move && { kind: "move", ...move }) ?? (grow && { kind: "grow", ...grow }) ?? { kind: tunnel ? "tunnel" : "plain" };

const isOnlySecrets = ({ secrets = {}, ...others }: ApplyConfigRequest): boolean =>
  Object.keys(secrets).length > 0 && Object.keys(others).length === 0;

const invalidDocumentProblem = (problems: readonly Finding[]): ErrorResponse =>
  problem(400, "the document is invalid, and nothing was changed", {
    reason: "invalid-document",
    problems,
  });

/** Returns the submitted document, or the node's current document with the submitted blocks merged in. */
function resolveDocumentText({ services, body }: RouteContext<ApplyConfigRequest>): Result<string, ErrorResponse> {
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
  const { parse } = services.config;
  const running = parse(currentText, NOW_MS_FOR_APPLIED_DOCUMENT).document;
  const nowMs = services.host.clock.nowMs();
  const { findings } = running ? parseProposedDocument(parse, blocks, { running, nowMs }) : parse(blocks);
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
  const { findings, document } = parseFirstDocument(context, text);
  if (document === undefined) return invalidDocumentProblem(findings);
  const lockOut = refuseIfCallerLockedOut(document, context.requestContext);
  if (lockOut !== undefined) return lockOut;
  const response: ApplyAnswer = {
    status: isDryRun ? "planned" : "applied",
    ...(document.role === undefined ? {} : { role: document.role }),
    fields: [],
    restarted: [],
    files: [],
    consequences: [describeFirstBootConsequence(services, document)],
    warnings: findings,
  };
  const { secrets = {}, confirmation, prefer, expectedCluster } = context.body;
  const linkHints = (context.header("corium-interface") ?? "").toLowerCase().match(/[^\s,]+/g) ?? [];
  const hasK0sConsent = readK0sConsentHeader(context) !== undefined;
  if (isDryRun)
    return jsonResponse(200, {
      ...response,
      ...(await findMissingSecretsForApply(services, document)),
      ...(await previewFirstBoot(services, text, document, secrets, { linkHints, hasK0sConsent })),
    });
  const confirmedLink = findLinkInConfirmation(confirmation);
  const accepted = await acceptFirstBootDocument(services, {
    text,
    document,
    requester,
    origin: "apply",
    secrets,
    confirmedLink,
    awaitsImages: context.header("corium-await") === "images",
    hasK0sConsent,
    prefer,
    expectedCluster,
    isConfirmed: (disks) =>
      confirmation === undefined ||
      confirmation === computePlanConfirmation(currentEtag(services.state), text, disks, confirmedLink),
  });
  if (!accepted.ok) return accepted.error;
  const names = Object.keys(secrets);
  return jsonResponse(200, {
    ...response,
    ...(names.length === 0 ? {} : { secrets: names }),
    ...describeBoundDisks(accepted.value),
    ...(await explainMissingInstall(services, document)),
  });
}

/**
 * Evaluates If-Match and If-None-Match (RFC 9110, section 13.1). Any tag in a list may match, and both the full and the
 * redacted ETag identify the document.
 */
function checkPreconditions({ services, header }: RouteContext<ApplyConfigRequest>): ErrorResponse | undefined {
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
