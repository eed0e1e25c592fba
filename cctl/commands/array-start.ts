/**
 * Implements `cctl array start`, which starts a RAID 5 or 6 array that failed to start at boot, after showing what data
 * may be lost.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import { printResponse, printJsonOrYaml } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";

export const arrayStartCommand: CctlCommand = {
  words: ["array", "start"],
  operands: "ADDR NAME",
  summary: "Force-start a RAID 5 or 6 array that lost power while degraded",
  example: "cctl array start node1 data --dry-run",
  flags: [{ name: "dry-run", help: "Only show the array's members and what data may be lost" }],
  run: startArray,
};

const formatLines = (lines: readonly string[]): string => lines.map((line) => `${escapeControlChars(line)}\n`).join("");

async function startArray(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const [node = "", name = ""] = positionals;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const stopped = await client.value.get("/v1/arrays/stopped");
  if (!stopped.ok) return stopped;
  const array = stopped.value.json.arrays.find((each) => each.name === name);
  if (array === undefined) {
    const hint = `run \`cctl status ${node}\` to list the node's arrays`;
    return fail("not-stopped", `${client.value.label} has no stopped RAID 5 or 6 array named '${name}'`, { hint });
  }
  (context.output === "text" ? context.io.out : context.io.err)(formatLines(array.explanation));
  if (array.start === "impossible")
    return fail("too-few-members", `cannot start array ${name}: too few usable members`);
  if (flags.has("dry-run")) {
    if (context.output !== "text") printJsonOrYaml(context, array);
    return ok(cctlExitCodes.done);
  }
  const agreed = await requireUserConfirmation(context, `Start array ${name} on ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const { confirmation } = array;
  const response = await client.value.post(`/v1/arrays/${encodeURIComponent(name)}/start`, { confirmation });
  if (!response.ok) return response;
  const { message, next, problems } = response.value.json;
  printResponse(context, response.value, () =>
    formatLines([message, next, ...problems.map((text) => `warning: ${text}`)]),
  );
  return ok(problems.length === 0 ? cctlExitCodes.done : cctlExitCodes.failed);
}
