/** Implements `cctl status NODE --hardware`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { printResponse } from "../shell/print-response.ts";
import { explainTooOld } from "../client/too-old.ts";
import { formatHardwareReport } from "../output/hardware.ts";

export async function showHardwareReport(
  context: CctlContext,
  { positionals: [node, ...otherNodes], flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const hint = "run `cctl status NODE --hardware`";
  const conflict = ["file", "check", "watch"].find((name) => flags.has(name));
  if (conflict !== undefined) return fail("usage", `--hardware cannot be combined with --${conflict}`, { hint });
  if (node === undefined || otherNodes.length > 0) return fail("usage", "--hardware needs exactly one node", { hint });
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const response = await client.value.get("/v1/hardware");
  if (!response.ok) {
    return explainTooOld(
      response.error,
      `${client.value.label} runs an older release that has no hardware report`,
      `upgrade the node, or read its kernel log with \`cctl logs ${client.value.name} --kernel\``,
    );
  }
  printResponse(context, response.value, formatHardwareReport);
  return ok(cctlExitCodes.done);
}
