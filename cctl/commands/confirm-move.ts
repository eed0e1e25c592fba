/**
 * Implements `cctl confirm-move`, which declares that a node held back on different hardware was moved there and is not a
 * clone.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { confirmWithOperator } from "../client/confirmation-prompt.ts";
import { printResponse } from "../client/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, exitStatus } from "../cli/context.ts";

export const confirmHardwareMoveCommand: CctlCommand = {
  words: ["confirm-move"],
  alias: ["moved"],
  operands: "ADDR",
  summary: "Confirm that a node on new hardware is not a clone, and restart it",
  example: "cctl confirm-move node1",
  flags: [],
  run: confirmHardwareMove,
};

async function confirmHardwareMove(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const agreed = await confirmWithOperator(
    context,
    `No other machine may ever run a copy of this node's disk. Restart ${client.value.label} as the original node`,
  );
  if (!agreed.ok) return agreed;
  const response = await client.value.post("/v1/lifecycle/moved", {});
  if (!response.ok) return response;
  printResponse(
    context,
    response.value,
    () => "moved: the new machine is recorded; the node restarts with k0s and the overlay\n",
  );
  return ok(exitStatus.done);
}
