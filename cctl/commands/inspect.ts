/** The simple read-only commands: `cctl health`, `cctl services` and `cctl disk list`. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatDiskTable, formatServiceTable } from "../output/lists.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

export const inspectionCommands: readonly CctlCommand[] = [
  {
    words: ["health"],
    operands: "ADDR",
    summary: "Print a node's health in one word; if unhealthy, say why and exit 5",
    example: "cctl health node1",
    flags: [],
    run: health,
  },
  {
    words: ["services"],
    operands: "ADDR",
    summary: "List a node's main systemd services",
    example: "cctl services node1",
    flags: [],
    run: readNode(async (client) =>
      describeResponse(await client.get("/v1/services"), ({ services }) => formatServiceTable(services)),
    ),
  },
  {
    words: ["disk", "list"],
    operands: "ADDR",
    summary: "List a node's disks and why each can or cannot be used",
    example: "cctl disk list node1",
    flags: [],
    run: readNode(async (client) =>
      describeResponse(await client.get("/v1/disks"), ({ disks }) => formatDiskTable(disks)),
    ),
  },
];

/** Shows the node's verdict, or its status where its release has no verdict. */
async function health(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const response = await client.value.get("/v1/health?verdict=true");
  if (!response.ok) return response;
  const { status: apiStatus, verdict = "healthy", problems = [] } = response.value.json;
  printResponse(context, response.value, () => `${escapeControlChars(verdict === "healthy" ? apiStatus : verdict)}\n`);
  if (context.output === "text") for (const problem of problems) context.io.err(`${escapeControlChars(problem)}\n`);
  return ok(verdict === "healthy" && apiStatus !== "degraded" ? cctlExitCodes.done : cctlExitCodes.notWished);
}
