/** Sends a document to a node that is not in service yet, but only if the node is still as the confirmed plan assumed. */
import { isDeepStrictEqual } from "node:util";
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";

/** Only a node in service puts an ETag in its plan. */
const isFirstBootPlan = ({ etag }: ApplyAnswer): boolean => etag === undefined;

/** `plan` is the node's response to the dry run of the same document. */
export async function sendFirstDocument(
  client: NodeClient,
  body: ApplyBody,
  plan: ApplyAnswer | undefined,
  headers: Readonly<Record<string, string>> = {},
): Promise<Result<ApiResponse<ApplyAnswer>, AppError>> {
  if (plan === undefined || !isFirstBootPlan(plan)) return stalePlanFailure(client);
  const confirmation = plan.firstBoot?.confirmation;
  if (confirmation !== undefined) return client.post("/v1/config", { ...body, confirmation }, headers);

  // An older node cannot compare plans, so cctl does. The precondition covers the time after that comparison.
  const current = await client.get("/v1/config");
  if (!current.ok && current.error.code !== "unconfigured") return current;
  const replanned = await client.post("/v1/config?dryRun=true", body);
  if (!replanned.ok) return replanned;
  const latest = replanned.value.json;
  if (latest.firstBoot?.isProvisioning === true)
    return fail("busy", `${client.label} is being provisioned; wait until provisioning finishes or fails`);
  if (!isFirstBootPlan(latest) || !isDeepStrictEqual(latest.firstBoot?.disks, plan.firstBoot?.disks))
    return stalePlanFailure(client);
  const precondition = current.ok ? { "If-Match": current.value.json.etag } : { "If-None-Match": "*" };
  return client.post("/v1/config", body, { ...precondition, ...headers });
}

const stalePlanFailure = ({ label }: NodeClient): Result<never, AppError> =>
  fail("changed-in-between", `${label} has changed since the plan was made, so its document was not sent`, {
    hint: "run the same command again to see a new plan",
  });
