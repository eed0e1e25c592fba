/** Turns a node's response into what a command prints. A failed request stays a failure. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { cctlExitCodes } from "../cli/context.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import type { ChangeOutcome } from "./change.ts";

/** `hasFailed` recognizes a response that reports problems, which is printed but makes the command fail. */
export function describeResponse<Json>(
  response: Result<ApiResponse<Json>, AppError>,
  toText: (body: Json) => string,
  hasFailed: (body: Json) => boolean = () => false,
): Result<ChangeOutcome, AppError> {
  if (!response.ok) return response;
  const { json } = response.value;
  return ok({
    response: response.value,
    // JSON output must also work for a response that this release cannot format.
    get text() {
      return toText(json);
    },
    exitCode: hasFailed(json) ? cctlExitCodes.failed : cctlExitCodes.done,
  });
}

/** Has the shell follow the operation that the response names, if it names one. */
export function describeOperation(
  client: NodeClient,
  response: Result<ApiResponse, AppError>,
): Result<ChangeOutcome, AppError> {
  if (!response.ok) return response;
  const { json } = response.value;
  const operation = typeof json === "object" && json !== null && "operation" in json ? json.operation : undefined;
  return typeof operation === "string"
    ? ok({ response: response.value, follow: { client, operation }, text: "done\n" })
    : ok({ response: response.value, text: "request accepted\n" });
}
