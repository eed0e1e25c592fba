/** Implements `cctl status NODE --hardware`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { explainTooOld } from "../client/too-old.ts";
import { formatHardwareReport } from "../output/hardware.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export async function showHardwareReport(
  context: CctlContext,
  args: ParsedArguments,
): Promise<Result<number, AppError>> {
  const hint = "run `cctl status NODE --hardware`";
  const conflict = ["file", "check", "watch"].find((name) => args.flags.has(name));
  if (conflict !== undefined) return fail("usage", `--hardware cannot be combined with --${conflict}`, { hint });
  if (args.positionals.length !== 1) return fail("usage", "--hardware needs exactly one node", { hint });
  return printReport(context, args);
}

const printReport = readNode(async (client) => {
  const response = await client.get("/v1/hardware");
  if (response.ok) return describeResponse(response, formatHardwareReport);
  return explainTooOld(
    response.error,
    `${client.label} runs an older release that has no hardware report`,
    `upgrade the node, or read its kernel log with \`cctl logs ${client.name} --kernel\``,
  );
});
