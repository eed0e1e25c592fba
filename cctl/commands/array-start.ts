/**
 * Implements `cctl array start`, which starts a RAID 5 or 6 array that failed to start at boot, after showing what data
 * may be lost.
 */
import { type AppError, fail, appError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlCommand } from "../cli/context.ts";
import { formatEscapedLines } from "../output/printable.ts";
import { type Change, changeNode } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";

export const arrayStartCommand: CctlCommand = {
  words: ["array", "start"],
  operands: "ADDR NAME",
  summary: "Force-start a RAID 5 or 6 array that lost power while degraded",
  example: "cctl array start node1 data --dry-run",
  flags: [{ name: "dry-run", help: "Only show the array's members and what data may be lost" }],
  run: changeNode(planArrayStart),
};

async function planArrayStart(client: NodeClient, args: ParsedArguments): Promise<Result<Change, AppError>> {
  const [node = "", name = ""] = args.positionals;
  const stopped = await client.get("/v1/arrays/stopped");
  if (!stopped.ok) return stopped;
  const array = stopped.value.json.arrays.find((each) => each.name === name);
  if (array === undefined) {
    const hint = `run \`cctl status ${node}\` to list the node's arrays`;
    return fail("not-stopped", `${client.label} has no stopped RAID 5 or 6 array named '${name}'`, { hint });
  }
  const { explanation, start, confirmation } = array;
  const tooFewMembers = appError("too-few-members", `cannot start array ${name}: too few usable members`);
  return ok({
    text: formatEscapedLines(explanation),
    data: array,
    error: start === "impossible" ? tooFewMembers : undefined,
    question: `Start array ${name} on ${client.label}`,
    execute: async () =>
      describeResponse(
        await client.post(`/v1/arrays/${encodeURIComponent(name)}/start`, { confirmation }),
        ({ message, next, problems }) =>
          formatEscapedLines([message, next, ...problems.map((text) => `warning: ${text}`)]),
        ({ problems }) => problems.length > 0,
      ),
  });
}
