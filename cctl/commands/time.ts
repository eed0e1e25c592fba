/**
 * Implements `cctl time`, which compares a node's clock with the local one, and sets it on a node without an NTP
 * server.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";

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
    run: showTime,
  },
];

const iso = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");

async function showTime(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const response = await client.value.get("/v1/time");
  if (!response.ok) return response;
  printResponse(context, response.value, ({ now, synchronized }) => {
    const syncText = synchronized ? "synchronized by NTP" : "not synchronized by NTP";
    return `node   ${escapeControlChars(now).replace(/\.\d+Z$/, "Z")}, ${syncText}\nlocal  ${iso(context.clock.nowMs())}\n`;
  });
  return ok(cctlExitCodes.done);
}

async function setTime(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [node = "", text] = args.positionals;
  const requestedMs = text === undefined ? undefined : parseZonedTime(text);
  if (text !== undefined && requestedMs === undefined) {
    return fail(
      "usage",
      `invalid time '${text}': expected a time such as 2026-01-31T12:00:00Z; omit it to use this machine's time`,
    );
  }
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const before = await client.value.get("/v1/time");
  if (!before.ok) return before;
  const { now } = before.value.json;
  const targetTime = (): string => iso(requestedMs ?? context.clock.nowMs());
  const agreed = await requireUserConfirmation(
    context,
    `Set the clock of ${client.value.label} from ${now} to ${targetTime()}`,
  );
  if (!agreed.ok) return agreed;
  const response = await client.value.post("/v1/time", { time: targetTime() });
  if (!response.ok) return response;
  printResponse(context, response.value, (set) => `the node's clock is now ${escapeControlChars(set.now)}\n`);
  return ok(cctlExitCodes.done);
}

/** Parses an ISO 8601 time. The zone is required, because the operator's and the node's may differ. */
function parseZonedTime(text: string): number | undefined {
  const at = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}(:\d{2}(\.\d+)?)?(Z|[+-]\d{2}:\d{2})$/.test(text)
    ? Date.parse(text)
    : Number.NaN;
  return Number.isNaN(at) ? undefined : at;
}
