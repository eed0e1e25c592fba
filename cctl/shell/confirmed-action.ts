import type { BodilessPost, PathOf } from "../../api/requests.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { requireUserConfirmation } from "./confirmation-prompt.ts";
import { printResponse } from "./print-response.ts";

interface ConfirmedAction {
  readonly path: PathOf<BodilessPost>;
  readonly question: (nodeLabel: string) => string;
  readonly successMessage: string;
}

/** Asks for confirmation, then posts an empty request to the node that the first operand names. */
export async function confirmAndPost(
  context: CctlContext,
  args: ParsedArguments,
  { path, question, successMessage }: ConfirmedAction,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const agreed = await requireUserConfirmation(context, question(client.value.label));
  if (!agreed.ok) return agreed;
  const response = await client.value.post(path, {});
  if (!response.ok) return response;
  printResponse(context, response.value, () => `${successMessage}\n`);
  return ok(cctlExitCodes.done);
}
