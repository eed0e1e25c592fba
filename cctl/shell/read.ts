/** Runs the commands that only read from one node. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { Result } from "../../lib/core/result.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type ChangeOutcome, printOutcome } from "./change.ts";

type NodeQuery = (
  client: NodeClient,
  args: ParsedArguments,
  context: CctlContext,
) => Promise<Result<ChangeOutcome, AppError>>;

/** Returns the `run` function of a command that queries the node in its first operand and prints the result. */
export const readNode =
  (query: NodeQuery): CctlCommand["run"] =>
  async (context, args) => {
    const client = await createNodeClient(context, args.positionals[0] ?? "");
    return client.ok ? printOutcome(context, await query(client.value, args, context)) : client;
  };
