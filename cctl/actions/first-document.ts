/** Sends a document to a node that is not in service yet, but only if the node is still as the confirmed plan assumed. */
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";

/** `plan` is the node's response to the dry run of the same document. */
export async function sendFirstDocument(
  client: NodeClient,
  body: ApplyBody,
  plan: ApplyAnswer | undefined,
  headers: Readonly<Record<string, string>> = {},
): Promise<Result<ApiResponse<ApplyAnswer>, AppError>> {
  // Only a node in service puts an ETag in its plan.
  if (plan === undefined || plan.etag !== undefined) {
    const message = `${client.label} has changed since the plan was made, so its document was not sent`;
    return fail("changed-in-between", message, { hint: "run the same command again to see a new plan" });
  }
  const confirmation = plan.firstBoot?.confirmation;
  return client.post("/v1/config", { ...body, ...(confirmation !== undefined && { confirmation }) }, headers);
}
