/** Implements `cctl operations`, which lists a node's operations, shows one or follows one. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { followOperation } from "../shell/follow.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatOperationDetails, formatOperationTable } from "../output/lists.ts";
import { printOutcome } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";

export const operationsCommand: CctlCommand = {
  words: ["operations"],
  operands: "ADDR [ID]",
  summary: "List a node's operations, or show one in detail",
  example: "cctl operations node1 --limit 5",
  flags: [
    { name: "follow", short: "f", help: "Follow operation ID until it finishes" },
    { name: "limit", value: "N", help: "List at most N operations (default: 50)" },
    { name: "after", value: "ID", help: "List only operations older than this one" },
  ],
  run: operations,
};

async function operations(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [node = "", id] = args.positionals;
  const isFollowing = args.flags.has("follow");
  if (id === undefined && isFollowing) return fail("usage", "--follow requires an operation ID");
  const page = new URLSearchParams([...args.flags].filter(([name]) => name === "limit" || name === "after"));
  if (id !== undefined && page.size > 0)
    return fail("usage", "--limit and --after cannot be combined with an operation ID");
  const limit = page.get("limit");
  if (limit !== null && !/^0*[1-9]\d*$/.test(limit))
    return fail("usage", `invalid --limit '${limit}': expected a whole number of at least 1`);
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  if (id === undefined) return printOperationList(context, client.value, page);
  const followed = isFollowing ? await followOperation(context, client.value, id) : ok(undefined);
  const response = await client.value.get(`/v1/operations/${encodeURIComponent(id)}`);
  const shown = await printOutcome(context, describeResponse(response, formatOperationDetails));
  return followed.ok ? shown : followed;
}

async function printOperationList(
  context: CctlContext,
  client: NodeClient,
  page: URLSearchParams,
): Promise<Result<number, AppError>> {
  const response = await client.get(page.size === 0 ? "/v1/operations" : `/v1/operations?${page.toString()}`);
  if (!response.ok)
    return response.error.code === "invalid-query" ? err({ ...response.error, code: "usage" }) : response;
  const { next } = response.value.json;
  printResponse(context, response.value, formatOperationTable);
  if (next !== undefined && context.output === "text")
    context.io.err(`to list older operations, pass --after ${escapeControlChars(next)}\n`);
  return ok(cctlExitCodes.done);
}
