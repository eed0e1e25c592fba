/** What was asked of a node: the list, one of them, and one as it goes on. */
import { type AppError, fail } from "../kit/app-error.ts";
import { type Result, ok } from "../kit/result.ts";
import { printAnswer } from "./answers.ts";
import type { Arguments } from "./arguments.ts";
import { type Client, clientFor } from "./client.ts";
import { type CctlCommand, type Context, exitStatus } from "./context.ts";
import { followOperation } from "./follow.ts";
import { operationText, operationsText } from "./text/lists.ts";

export const operationsCommand: CctlCommand = {
  words: ["operations"],
  operands: "ADDR [ID]",
  summary: "what was asked of the node and how it went",
  flags: [{ name: "follow", short: "f", help: "go on as more comes" }],
  run: operations,
};

async function operations(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const [node = "", id] = given.positionals;
  const isFollowing = given.flags.has("follow");
  if (id === undefined && isFollowing) return fail("usage", "--follow needs the ID of an operation");
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  if (id === undefined) return list(context, client.value);
  const followed = isFollowing ? await followOperation(context, client.value, id) : ok(undefined);
  const shown = await one(context, client.value, id);
  return followed.ok ? shown : followed;
}

async function list(context: Context, client: Client): Promise<Result<number, AppError>> {
  const answer = await client.get("/v1/operations");
  if (!answer.ok) return answer;
  printAnswer(context, answer.value, operationsText);
  return ok(exitStatus.done);
}

async function one(context: Context, client: Client, id: string): Promise<Result<number, AppError>> {
  const answer = await client.get(`/v1/operations/${encodeURIComponent(id)}`);
  if (!answer.ok) return answer;
  printAnswer(context, answer.value, operationText);
  return ok(exitStatus.done);
}
