/** What was asked of a node: the list, one of them, and one as it goes on. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { OperationsAnswer } from "../../api/wire.ts";
import { printAnswer } from "../client/answers.ts";
import type { Arguments } from "../cli/arguments.ts";
import { type Client, clientFor } from "../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { followOperation } from "../client/follow.ts";
import { printable } from "../output/printable.ts";
import { operationText, operationsText } from "../output/lists.ts";

export const operationsCommand: CctlCommand = {
  words: ["operations"],
  operands: "ADDR [ID]",
  summary: "what was asked of the node and how it went",
  flags: [
    { name: "follow", short: "f", help: "go on as more comes" },
    { name: "limit", value: "N", help: "list at most N; default 50" },
    { name: "after", value: "ID", help: "list those that are older than this one" },
  ],
  run: operations,
};

async function operations(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const [node = "", id] = given.positionals;
  const isFollowing = given.flags.has("follow");
  if (id === undefined && isFollowing) return fail("usage", "--follow needs the ID of an operation");
  const page = new URLSearchParams([...given.flags].filter(([name]) => name === "limit" || name === "after"));
  if (id !== undefined && page.size > 0) return fail("usage", "--limit and --after are for the list, without an ID");
  const limit = page.get("limit");
  if (limit !== null && !/^0*[1-9]\d*$/.test(limit))
    return fail("usage", `'${limit}' is no limit: wanted a number from 1`);
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  if (id === undefined) return list(context, client.value, page);
  const followed = isFollowing ? await followOperation(context, client.value, id) : ok(undefined);
  const shown = await one(context, client.value, id);
  return followed.ok ? shown : followed;
}

async function list(context: Context, client: Client, page: URLSearchParams): Promise<Result<number, AppError>> {
  const answer = await client.get(`/v1/operations${page.size === 0 ? "" : `?${page.toString()}`}`);
  if (!answer.ok) return answer.error.code === "invalid-query" ? err({ ...answer.error, code: "usage" }) : answer;
  const { operations: listed, next } = answer.value.json as OperationsAnswer;
  // A node of the first release passes over both, and lists the newest.
  if (listed.length > Number(page.get("limit") ?? Infinity) || listed.some(({ id }) => id === page.get("after"))) {
    return fail("too-old", `${client.label} runs an earlier release, which lists its newest 50 operations only`, {
      hint: "ask without --limit and --after, or upgrade the node",
    });
  }
  printAnswer(context, answer.value, operationsText);
  if (next !== undefined && context.output === "text") context.io.err(`older ones: --after ${printable(next)}\n`);
  return ok(exitStatus.done);
}

async function one(context: Context, client: Client, id: string): Promise<Result<number, AppError>> {
  const answer = await client.get(`/v1/operations/${encodeURIComponent(id)}`);
  if (!answer.ok) return answer;
  printAnswer(context, answer.value, operationText);
  return ok(exitStatus.done);
}
