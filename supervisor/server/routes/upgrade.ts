/** Upgrade routes: receive a bundle, stage it, and start a trial boot (docs/guides/upgrade-a-node.md). */
import { z } from "zod";
import { MAX_BUNDLE_BYTES, MAX_CHUNK_LIST_BYTES, chunkListSchema } from "../../../lib/bundle/chunks.ts";
import type { OfferAnswer, StageUpgradeBody } from "../../../api/upgrade.ts";
import { roleSatisfies } from "../../../lib/core/operator-role.ts";
import {
  type UpgradeRequestOptions,
  type UpgradeRefusal,
  TRIAL_SETTLE_SECONDS,
  type UpgradeStartResult,
  type UpgradeService,
} from "../../upgrade/model.ts";
import { readBodyInBatches } from "../body.ts";
import { isQueryFlagSet } from "../paging.ts";
import { jsonResponse, problem, type Problem, formatErrorForResponse } from "../problem.ts";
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
  kubernetes: "true: agrees to a k0s of another minor version",
  retryFailed: "true: also a release that failed here before, or was left by a rollback",
  allowDowngrade: "true: also a release older than the one that runs",
} as const;
const consent = (name: keyof typeof CONSENTS) => z.boolean().exactOptional().meta({ description: CONSENTS[name] });

const stageSchema = z.strictObject({
  url: z
    .url({ protocol: /^https?$/, error: "wanted an http or https address" })
    .refine((url) => !/^[^/]*\/\/[^/]*@/.test(url), "wanted an address without user and password")
    .exactOptional()
    .meta({ description: "the node downloads it; for admins. Default: the bundle that came last" }),
  kubernetes: consent("kubernetes"),
  retryFailed: consent("retryFailed"),
  allowDowngrade: consent("allowDowngrade"),
});

const trialSchema = z.strictObject({
  settleSeconds: z
    .int()
    .min(TRIAL_SETTLE_SECONDS.least)
    .max(TRIAL_SETTLE_SECONDS.most)
    .exactOptional()
    .meta({
      description: `from its boot until it has to be as good as the release before; default ${TRIAL_SETTLE_SECONDS.usual}`,
    }),
  backupRecipients: ageRecipientsSchema.meta({
    description:
      "before another minor version of k0s a controller makes a backup: for these keys of age and the document's",
  }),
  skipBackup: z.boolean().exactOptional().meta({ description: "true: it makes none" }),
});

const DRY_RUN: QueryParameter = {
  name: "dryRun",
  type: "boolean",
  description: "true: check, and answer with the plan; no slot is written or booted",
};

const toConflict = (error: UpgradeRefusal): Problem =>
  problem(409, formatErrorForResponse(error), {
    reason: error.code,
    ...(error.operation !== undefined && { operation: error.operation }),
  });

const withUpgradeService =
  <B, R>(
    run: (upgrades: UpgradeService, context: RouteContext<B>, requestOptions: UpgradeRequestOptions) => Promise<R>,
  ) =>
  (context: RouteContext<B>): Problem | Promise<R> => {
    const { services, isDryRun, requester } = context;
    return services.upgrades === undefined
      ? problem(409, "this system was not booted from an installed disk, and has no slots", { reason: "not-installed" })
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

const trialRoute = (verb: "apply" | "rollback", summary: string): Route =>
  defineRouteWithBody({
    id: `${verb}Upgrade`,
    method: "POST",
    path: `/v1/upgrade/${verb}`,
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
    summary: "the running, target, previous and failed releases, and the snapshots",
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
    summary: "name a bundle by its pieces; answers which of its bytes the node lacks",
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
    summary: "send a whole bundle and stage it, or send a part of the one that was offered",
    query: [
      { name: "offset", type: "integer", description: "where this part belongs; nothing is staged then" },
      DRY_RUN,
      ...Object.entries(CONSENTS).map(([name, description]) => ({ name, type: "boolean" as const, description })),
    ],
    bytes: `a bundle of at most ${MAX_BUNDLE_BYTES} bytes, or a part of at most ${LARGEST_PART_BYTES}`,
    run: withUpgradeService(handleUploadUpgrade),
  },
  defineRouteWithBody({
    id: "stageUpgrade",
    method: "POST",
    path: "/v1/upgrade/stage",
    role: "operator",
    summary: "check a bundle whole, then write it to the slot that does not run",
    query: [DRY_RUN],
    schema: stageSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: withUpgradeService(async (upgrades, context, requestOptions) =>
      context.body.url !== undefined && !roleSatisfies(context.role, "admin")
        ? problem(403, `a url needs the role admin, and the certificate has ${context.role}`, { reason: "role" })
        : respondToStart(context, await upgrades.stage({ ...context.body, ...requestOptions })),
    ),
  }),
  trialRoute("apply", "restart into the staged release; it stays if it passes both gates"),
  trialRoute("rollback", "restart into the previous release; it stays if it passes both gates"),
];

async function handleUploadUpgrade(
  upgrades: UpgradeService,
  context: RouteContext,
  requestOptions: UpgradeRequestOptions,
): Promise<RouteResult<"uploadUpgrade">> {
  const { query, wire } = context;
  const offsetParam = query.get("offset");
  if (offsetParam !== null && !/^\d{1,15}$/.test(offsetParam)) {
    return problem(400, "offset is a number of bytes, 0 or more", { reason: "invalid-query" });
  }
  const isWhole = offsetParam === null;
  const limitBytes = isWhole ? MAX_BUNDLE_BYTES : LARGEST_PART_BYTES;
  const reached = await readBodyInBatches(wire, { offset: Number(offsetParam), limitBytes }, async (offset, bytes) => {
    const received = await upgrades.receive(offset, bytes, isWhole);
    return received.ok ? undefined : toConflict(received.error);
  });
  if (!reached.ok) return reached.error;
  if (!isWhole) return jsonResponse(200, { reached: reached.value });
  const consents: StageUpgradeBody = Object.fromEntries(
    Object.keys(CONSENTS).map((name) => [name, isQueryFlagSet(query.get(name))]),
  );
  return respondToStart(context, await upgrades.stage({ ...consents, ...requestOptions }));
}
