import { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { ResetIntent } from "./model.ts";
import { parseJson } from "../../lib/core/json.ts";

/** Unknown keys from a later release are accepted, so that they cannot leave a node half erased. */
const schema = z.looseObject({
  version: z.literal(1),
  isWipingDisks: z.boolean(),
  wipedVolumesDirectory: z.string().optional(),
  mayDestroyCluster: z.boolean(),
  requestedAtMs: z.number(),
  requestedBy: z.string(),
  operation: z.string().optional(),
  isClone: z.literal(true).optional(),
  isKeepingClaim: z.literal(true).optional(),
  isCordoning: z.literal(true).optional(),
  isLeaving: z.literal(true).optional(),
  restarts: z.number(),
});

export const renderResetIntent = (intent: ResetIntent): string => `${JSON.stringify(intent, null, 2)}\n`;

export function parseResetIntent(text: string, path: string): Result<ResetIntent, AppError> {
  const parsed = schema.safeParse(parseJson(text));
  if (!parsed.success)
    return fail("reset-intent", `the reset request in ${path} is invalid, so the node cannot tell what to erase`, {
      hint: "request the reset again, through the API or the rescue menu",
    });
  const { version, isWipingDisks, mayDestroyCluster, requestedAtMs, requestedBy, restarts } = parsed.data;
  const { operation, isClone, isKeepingClaim, isCordoning, isLeaving, wipedVolumesDirectory } = parsed.data;
  return ok({
    version,
    isWipingDisks,
    mayDestroyCluster,
    requestedAtMs,
    requestedBy,
    restarts,
    ...(operation === undefined ? {} : { operation }),
    ...(wipedVolumesDirectory === undefined ? {} : { wipedVolumesDirectory }),
    ...(isClone === undefined ? {} : { isClone }),
    ...(isKeepingClaim === undefined ? {} : { isKeepingClaim }),
    ...(isCordoning === undefined ? {} : { isCordoning }),
    ...(isLeaving === undefined ? {} : { isLeaving }),
  });
}
