/** Implements the `cctl disk` commands that show what uses a node's disks and that free space. */
import type { FreedSpaceAnswer } from "../../api/space.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import { printResponse } from "../shell/print-response.ts";
import { explainTooOld } from "../client/too-old.ts";
import { formatFreedSpace, formatRemovals, formatSpaceUsage } from "../output/space.ts";

const DRY_RUN_FLAG = { name: "dry-run", help: "Only show what would be removed" };

export const diskSpaceCommands: readonly CctlCommand[] = [
  {
    words: ["disk", "usage"],
    operands: "ADDR [PATH]",
    summary: "Show the space that images, logs and each volume use",
    example: "cctl disk usage node1",
    flags: [],
    run: showUsage,
  },
  {
    words: ["disk", "free"],
    operands: "ADDR",
    summary: "Remove old logs and unused container images",
    example: "cctl disk free node1 --dry-run",
    flags: [DRY_RUN_FLAG],
    run: (context, args) =>
      previewAndRemove(context, args, {
        send: (client, isDryRun) => client.post(`/v1/space/free?dryRun=${isDryRun}`, {}),
        question: "Remove old logs and unused images from",
      }),
  },
  {
    words: ["disk", "release-reserve"],
    operands: "ADDR",
    summary: "Release the space held for the datastore on a full disk",
    example: "cctl disk release-reserve node1",
    flags: [DRY_RUN_FLAG],
    run: (context, args) =>
      previewAndRemove(context, args, {
        send: (client, isDryRun) => client.post(`/v1/space/release-reserve?dryRun=${isDryRun}`, {}),
      }),
  },
  {
    words: ["disk", "delete"],
    operands: "ADDR PATH",
    summary: "Delete a file or empty a directory in a volume",
    example: "cctl disk delete node1 /srv/shop/cache --dry-run",
    flags: [DRY_RUN_FLAG],
    run: (context, args) =>
      previewAndRemove(context, args, {
        send: (client, isDryRun) =>
          client.post(`/v1/space/delete?dryRun=${isDryRun}`, { path: args.positionals[1] ?? "" }),
        question: "This cannot be undone. Delete this data from",
      }),
  },
];

/** An older release does not have these routes. */
const explainFailure = (error: AppError, { name }: NodeClient): Result<never, AppError> =>
  explainTooOld(
    error,
    `${name}: this node's release cannot show or free disk space`,
    `upgrade it with \`cctl upgrade ${name} BUNDLE\`; if its disk is too full for that, get a shell with \`cctl access ssh add\``,
  );

async function showUsage(context: CctlContext, { positionals }: ParsedArguments): Promise<Result<number, AppError>> {
  const [node = "", path] = positionals;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const { get, name } = client.value;
  const response = await (path === undefined ? get("/v1/space") : get(`/v1/space?path=${encodeURIComponent(path)}`));
  if (!response.ok) return explainFailure(response.error, client.value);
  printResponse(context, response.value, (usage) => formatSpaceUsage(usage, name, path === undefined));
  return ok(cctlExitCodes.done);
}

interface RemovalRequest {
  readonly send: (client: NodeClient, isDryRun: boolean) => Promise<Result<ApiResponse<FreedSpaceAnswer>, AppError>>;
  /** The question up to the node's name. Absent if the removal loses no data. */
  readonly question?: string;
}

async function previewAndRemove(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
  { send, question }: RemovalRequest,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, positionals[0] ?? "");
  if (!client.ok) return client;
  const isDryRun = flags.has("dry-run");
  if (question !== undefined && !isDryRun && !context.hasYesFlag) {
    const preview = await send(client.value, true);
    if (!preview.ok) return explainFailure(preview.error, client.value);
    context.io.err(formatRemovals(preview.value.json, "would remove"));
    const agreed = await requireUserConfirmation(context, `${question} ${client.value.label}`);
    if (!agreed.ok) return agreed;
  }
  const response = await send(client.value, isDryRun);
  if (!response.ok) return explainFailure(response.error, client.value);
  printResponse(context, response.value, (freed) =>
    isDryRun ? formatRemovals(freed, "would remove") : formatFreedSpace(freed, client.value.name),
  );
  return ok(response.value.json.problems.length === 0 ? cctlExitCodes.done : cctlExitCodes.failed);
}
