/**
 * Implements `cctl unfence`, which unfences a controller that was fenced by a restore elsewhere, so that it continues
 * with its own data.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { confirmWithOperator } from "../client/confirmation-prompt.ts";
import { printResponse } from "../client/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, exitStatus } from "../cli/context.ts";

export const unfenceCommand: CctlCommand = {
  words: ["unfence"],
  alias: ["overrule"],
  operands: "ADDR",
  summary: "Unfence a controller and keep its pre-restore data",
  example: "cctl unfence c1",
  flags: [],
  run: overrule,
};

async function overrule(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const agreed = await confirmWithOperator(
    context,
    `Unless the restored cluster is permanently off, two copies of the cluster will run. Start ${client.value.label} with its pre-restore data`,
  );
  if (!agreed.ok) return agreed;
  const response = await client.value.post("/v1/restore/overrule", {});
  if (!response.ok) return response;
  printResponse(
    context,
    response.value,
    () => "unfenced: k0s is starting; the cluster responds once a majority of its controllers are running\n",
  );
  return ok(exitStatus.done);
}
