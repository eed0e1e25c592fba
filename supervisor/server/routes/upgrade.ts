/** Upgrade routes: receive a bundle, stage it, and start a trial boot (docs/guides/upgrade-a-node.md). */
import { z } from "zod";
import type { PathPatternOf } from "../../../api/requests.ts";
import { MAX_UPGRADE_BUNDLE_BYTES, MAX_CHUNK_LIST_BYTES, chunkListSchema } from "../../../lib/bundle/chunks.ts";
import { type OfferAnswer, type StageUpgradeBody, TRIAL_HEALTH_TIMEOUT_SECONDS } from "../../../api/upgrade.ts";
import { roleSatisfies } from "../../../lib/core/operator-role.ts";
import type { OsUpgradeStartOptions, UpgradeRefusal, UpgradeStartResult, UpgradeService } from "../../upgrade/model.ts";
import { streamBodyToWriter } from "../body.ts";
import { isQueryFlagSet } from "../paging.ts";
import { jsonResponse, problem, type ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import {
  type QueryParameter,
  type Route,
  type RouteContext,
  MAX_SMALL_BODY_BYTES,
  defineRouteWithBody,
} from "../route.ts";
import { ageRecipientsSchema } from "./backup.ts";

const LARGEST_PART_BYTES = 16 * 1024 * 1024;

const CONSENTS = {
  kubernetes: "if true, allow a release with a different k0s minor version",
  retryFailed: "if true, allow a release that previously failed on this node or was rolled back",
  allowDowngrade: "if true, allow a release older than the running one",
  changeVariant: "if true, allow another image variant than the running one",
  allowMissingImages: "if true, allow a release whose k0s needs images that are not in the node's image bundles",
} as const;
const consent = (name: keyof typeof CONSENTS) => z.boolean().exactOptional().meta({ description: CONSENTS[name] });

const stageSchema = z.strictObject({
  url: z
    .url({ protocol: /^https?$/, error: "expected an http or https URL" })
    .refine((url) => !/^[^/]*\/\/[^/]*@/.test(url), "expected a URL without a username or password")
    .exactOptional()
    .meta({
      description:
        "the URL from which the node downloads the bundle; requires the admin role (default: the last bundle received)",
    }),
  kubernetes: consent("kubernetes"),
  retryFailed: consent("retryFailed"),
  allowDowngrade: consent("allowDowngrade"),
  changeVariant: consent("changeVariant"),
  allowMissingImages: consent("allowMissingImages"),
});

const trialSchema = z.strictObject({
  settleSeconds: z
    .int()
    .min(TRIAL_HEALTH_TIMEOUT_SECONDS.least)
    .max(TRIAL_HEALTH_TIMEOUT_SECONDS.most)
    .exactOptional()
    .meta({
      description: `seconds from boot within which the new release must be as healthy as the previous one (default ${TRIAL_HEALTH_TIMEOUT_SECONDS.usual})`,
    }),
  backupRecipients: ageRecipientsSchema.meta({
    description:
      "age public keys, in addition to the document's, for the backup that a controller creates before changing the k0s minor version",
  }),
  skipBackup: z
    .boolean()
    .exactOptional()
    .meta({ description: "if true, skip the backup before a k0s minor version change" }),
});

const DRY_RUN: QueryParameter = {
  name: "dryRun",
  type: "boolean",
  description: "if true, run the checks and return the plan without writing or booting a slot",
};

const toConflict = (error: UpgradeRefusal): ErrorResponse =>
  problem(409, formatErrorForResponse(error), {
    reason: error.code,
    ...(error.operation !== undefined && { operation: error.operation }),
  });

const withUpgradeService =
  <B, R>(
    run: (upgrades: UpgradeService, context: RouteContext<B>, requestOptions: OsUpgradeStartOptions) => Promise<R>,
  ) =>
  (context: RouteContext<B>): ErrorResponse | Promise<R> => {
    const { services, isDryRun, requester } = context;
    return services.upgrades === undefined
      ? problem(409, "this system did not boot from an installed disk, so it has no slots to upgrade", {
          reason: "not-installed",
        })
      : run(services.upgrades, context, { requester, isDryRun });
  };

function respondToStart({ note }: RouteContext, started: UpgradeStartResult): RouteResult<"stageUpgrade"> {
  if (!started.ok) return toConflict(started.error);
  const { ended, ...details } = started.value;
  // This rejects only if the database is gone or was closed during shutdown. The next daemon closes the operation.
  ended.catch((thrown: unknown) => void process.stderr.write(`upgrade: ${String(thrown)}\n`));
  const to = details.plan === undefined ? "" : ` for release ${details.plan.to.version}`;
  if (details.operation !== undefined) note(`operation ${details.operation}${to}`);
  return details.operation === undefined ? jsonResponse(200, details) : jsonResponse(202, details);
}

const trialRoute = (
  verb: "apply" | "rollback" | "kernelArgs",
  path: PathPatternOf<`${typeof verb}Upgrade`>,
  summary: string,
): Route =>
  defineRouteWithBody({
    id: `${verb}Upgrade`,
    method: "POST",
    path,
    role: "admin",
    summary,
    query: [DRY_RUN],
    schema: trialSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: withUpgradeService(async (upgrades, context, requestOptions) =>
      respondToStart(context, await upgrades[verb]({ ...context.body, ...requestOptions })),
    ),
  });

export const UPGRADE_ROUTES: readonly Route[] = [
  {
    id: "getUpgrade",
    method: "GET",
    path: "/v1/upgrade",
    role: "readonly",
    summary: "Get the running, target, previous and failed releases, and the snapshots",
    run: withUpgradeService(async (upgrades) => {
      const status = await upgrades.status();
      return status.ok ? jsonResponse(200, status.value) : toConflict(status.error);
    }),
  },
  defineRouteWithBody({
    id: "offerUpgrade",
    method: "POST",
    path: "/v1/upgrade/offer",
    role: "operator",
    summary: "Offer an upgrade bundle as a list of chunks; returns the byte ranges that the node is missing",
    schema: z.strictObject({ pieces: chunkListSchema }),
    limitBytes: MAX_CHUNK_LIST_BYTES,
    run: withUpgradeService(async (upgrades, { body }) => {
      const missing = await upgrades.offer(body.pieces);
      return missing.ok
        ? jsonResponse(200, { missing: missing.value } satisfies OfferAnswer)
        : toConflict(missing.error);
    }),
  }),
  {
    id: "uploadUpgrade",
    method: "PUT",
    path: "/v1/upgrade/stage",
    role: "operator",
    summary: "Upload and stage a whole upgrade bundle, or upload a chunk of the offered bundle",
    query: [
      { name: "offset", type: "integer", description: "the byte offset of this chunk; if set, nothing is staged" },
      DRY_RUN,
      ...Object.entries(CONSENTS).map(([name, description]) => ({ name, type: "boolean" as const, description })),
    ],
    bytes: `a bundle of at most ${MAX_UPGRADE_BUNDLE_BYTES} bytes, or a chunk of at most ${LARGEST_PART_BYTES} bytes`,
    run: withUpgradeService(handleUploadUpgrade),
  },
  defineRouteWithBody({
    id: "stageUpgrade",
    method: "POST",
    path: "/v1/upgrade/stage",
    role: "operator",
    summary: "Verify an upgrade bundle and write it to the inactive slot",
    query: [DRY_RUN],
    schema: stageSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: withUpgradeService(async (upgrades, context, requestOptions) =>
      context.body.url !== undefined && !roleSatisfies(context.role, "admin")
        ? problem(
            403,
            `staging from a URL requires the admin role, but your certificate has the ${context.role} role`,
            { reason: "role" },
          )
        : respondToStart(context, await upgrades.stage({ ...context.body, ...requestOptions })),
    ),
  }),
  trialRoute(
    "apply",
    "/v1/upgrade/apply",
    "Reboot into the staged release, and keep it if it passes both trial boot checks",
  ),
  trialRoute(
    "rollback",
    "/v1/upgrade/rollback",
    "Reboot into the previous release, and keep it if it passes both trial boot checks",
  ),
  trialRoute(
    "kernelArgs",
    "/v1/upgrade/kernel-args",
    "Reboot with the document's kernel arguments, and keep them if they pass both trial boot checks",
  ),
];

async function handleUploadUpgrade(
  upgrades: UpgradeService,
  context: RouteContext,
  requestOptions: OsUpgradeStartOptions,
): Promise<RouteResult<"uploadUpgrade">> {
  const { query, requestContext } = context;
  const offsetParam = query.get("offset");
  if (offsetParam !== null && !/^\d{1,15}$/.test(offsetParam)) {
    return problem(400, "offset must be a number of bytes, 0 or more", { reason: "invalid-query" });
  }
  const isWhole = offsetParam === null;
  const limitBytes = isWhole ? MAX_UPGRADE_BUNDLE_BYTES : LARGEST_PART_BYTES;
  const reached = await streamBodyToWriter(
    requestContext,
    { offset: Number(offsetParam), limitBytes },
    async (offset, bytes) => {
      const received = await upgrades.receive(offset, bytes, isWhole);
      return received.ok ? undefined : toConflict(received.error);
    },
  );
  if (!reached.ok) return reached.error;
  if (!isWhole) return jsonResponse(200, { reached: reached.value });
  const consents: StageUpgradeBody = Object.fromEntries(
    Object.keys(CONSENTS).map((name) => [name, isQueryFlagSet(query.get(name))]),
  );
  return respondToStart(context, await upgrades.stage({ ...consents, ...requestOptions }));
}
