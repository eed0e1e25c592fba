/**
 * Implements `cctl time`, which compares a node's clock with the local one, and sets it on a node without an NTP
 * server.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { escapeControlChars, formatEscapedLines } from "../output/printable.ts";
import { runNodeChange } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export const timeCommands: readonly CctlCommand[] = [
  {
    words: ["time", "set"],
    operands: "ADDR [TIME]",
    summary: "Set a node's clock without NTP to now or TIME (2026-01-31T12:00:00Z)",
    example: "cctl time set node1",
    flags: [],
    run: setTime,
  },
  {
    words: ["time"],
    operands: "ADDR",
    summary: "Show a node's time and this machine's time",
    example: "cctl time node1",
    flags: [],
    run: readNode(async (client, _, { clock }) =>
      describeResponse(await client.get("/v1/time"), (time) =>
        formatClocks(time.now, time.synchronized, clock.nowMs()),
      ),
    ),
  },
];

const iso = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");

function formatClocks(nodeTime: string, isSynchronized: boolean, localMs: number): string {
  const syncText = isSynchronized ? "synchronized by NTP" : "not synchronized by NTP";
  return formatEscapedLines([`node   ${nodeTime.replace(/\.\d+Z$/, "Z")}, ${syncText}`, `local  ${iso(localMs)}`]);
}

async function setTime(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const text = args.positionals[1];
  const requestedMs = text === undefined ? undefined : parseZonedTime(text);
  if (text !== undefined && requestedMs === undefined) {
    return fail(
      "usage",
      `invalid time '${text}': expected a time such as 2026-01-31T12:00:00Z; omit it to use this machine's time`,
    );
  }
  const targetTime = (): string => iso(requestedMs ?? context.clock.nowMs());
  return runNodeChange(context, args, async (client) => {
    const before = await client.get("/v1/time");
    if (!before.ok) return before;
    return ok({
      text: "",
      question: `Set the clock of ${client.label} from ${before.value.json.now} to ${targetTime()}`,
      async execute() {
        const response = await client.post("/v1/time", { time: targetTime() });
        return describeResponse(response, ({ now }) => `the node's clock is now ${escapeControlChars(now)}\n`);
      },
    });
  });
}

/** Parses an ISO 8601 time. The zone is required, because the operator's and the node's may differ. */
function parseZonedTime(text: string): number | undefined {
  const at = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}(:\d{2}(\.\d+)?)?(Z|[+-]\d{2}:\d{2})$/.test(text)
    ? Date.parse(text)
    : Number.NaN;
  return Number.isNaN(at) ? undefined : at;
}
