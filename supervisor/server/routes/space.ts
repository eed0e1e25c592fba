/** The routes that show what uses the disks, and that free space. */
import { z } from "zod";
import type { FreedSpaceAnswer } from "../../../api/space.ts";
import { type AppError, hasErrorCode } from "../../../lib/core/app-error.ts";
import type { Result } from "../../../lib/core/result.ts";
import { type ErrorResponse, formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_SMALL_BODY_BYTES, type QueryParameter, type Route, defineRouteWithBody } from "../route.ts";

const NOT_INSTALLED = problem(409, "disk space is managed only on an installed node", { reason: "not-installed" });
const DRY_RUN: QueryParameter = { name: "dryRun", type: "boolean", description: "only report what would be removed" };

function toProblemResponse(error: AppError): ErrorResponse {
  const isInvalid = hasErrorCode(error, "argument", "outside", "missing", "ENOTDIR", "ENAMETOOLONG", "ELOOP");
  const status = isInvalid ? 400 : hasErrorCode(error, "busy", "in-use", "mounted", "unconfigured") ? 409 : 500;
  return problem(status, formatErrorForResponse(error), { reason: error.code });
}

function respond(freed: Result<FreedSpaceAnswer, AppError> | undefined): RouteResult<"freeSpace"> {
  if (freed === undefined) return NOT_INSTALLED;
  return freed.ok ? jsonResponse(200, freed.value) : toProblemResponse(freed.error);
}

export const SPACE_ROUTES: readonly Route[] = [
  {
    id: "getSpaceUsage",
    method: "GET",
    path: "/v1/space",
    // The response names the workloads' files, and measuring them loads the disks.
    role: "operator",
    summary: "Measure the space and inodes that images, logs and each volume use",
    query: [{ name: "path", type: "string", description: "measure the entries of this directory instead" }],
    refuses: { 409: "the node is not installed" },
    async run({ services, query }) {
      const usage = await services.space?.usage(query.get("path") ?? undefined);
      if (usage === undefined) return NOT_INSTALLED;
      return usage.ok ? jsonResponse(200, usage.value) : toProblemResponse(usage.error);
    },
  },
  {
    id: "freeSpace",
    method: "POST",
    path: "/v1/space/free",
    role: "admin",
    summary: "Remove old logs, unused images and the data of deleted claims",
    query: [DRY_RUN],
    run: async ({ services, isDryRun }) => respond(await services.space?.free(isDryRun)),
  },
  {
    id: "releaseReserve",
    method: "POST",
    path: "/v1/space/release-reserve",
    role: "operator",
    summary: "Release the space that is held for the datastore; it is held again once there is enough",
    query: [DRY_RUN],
    run: async ({ services, isDryRun }) => respond(await services.space?.releaseReserve(isDryRun)),
  },
  defineRouteWithBody({
    id: "deleteData",
    method: "POST",
    path: "/v1/space/delete",
    role: "admin",
    summary: "Delete a file or empty a directory of one volume, or delete a backup file or an upload",
    query: [DRY_RUN],
    schema: z.strictObject({ path: z.string().max(4096).meta({ description: "the absolute path on the node" }) }),
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: async ({ services, body, isDryRun }) => respond(await services.space?.deleteData(body.path, isDryRun)),
  }),
];
