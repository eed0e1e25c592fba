/** Implements the `cctl disk` commands that show what uses a node's disks and that free space. */
import type { FreedSpaceAnswer } from "../../api/space.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlCommand } from "../cli/context.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import { type Change, type ChangeOutcome, changeNode, withoutQuestion } from "../shell/change.ts";
import { formatFreedSpace, formatRemovals, formatSpaceUsage } from "../output/space.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";

const DRY_RUN_FLAG = { name: "dry-run", help: "Only show what would be removed" };

export const diskSpaceCommands: readonly CctlCommand[] = [
  {
    words: ["disk", "usage"],
    operands: "ADDR [PATH]",
    summary: "Show the space that images, logs and each volume use",
    example: "cctl disk usage node1",
    flags: [],
    run: readNode(queryUsage),
  },
  {
    words: ["disk", "free"],
    operands: "ADDR",
    summary: "Remove old logs, unused images and the data of deleted claims",
    example: "cctl disk free node1 --dry-run",
    flags: [DRY_RUN_FLAG],
    run: removeAfterPreview({
      send: (client, isDryRun) => client.post(`/v1/space/free?dryRun=${isDryRun}`, {}),
      question: "Remove all of this from",
    }),
  },
  {
    words: ["disk", "release-reserve"],
    operands: "ADDR",
    summary: "Release the space held for the datastore on a full disk",
    example: "cctl disk release-reserve node1",
    flags: [DRY_RUN_FLAG],
    run: removeAfterPreview({
      send: (client, isDryRun) => client.post(`/v1/space/release-reserve?dryRun=${isDryRun}`, {}),
    }),
  },
  {
    words: ["disk", "delete"],
    operands: "ADDR PATH",
    summary: "Delete a file or empty a directory in a volume",
    example: "cctl disk delete node1 /srv/shop/cache --dry-run",
    flags: [DRY_RUN_FLAG],
    run: removeAfterPreview({
      send: (client, isDryRun, path) => client.post(`/v1/space/delete?dryRun=${isDryRun}`, { path }),
      question: "This cannot be undone. Delete this data from",
    }),
  },
];

async function queryUsage(client: NodeClient, args: ParsedArguments): Promise<Result<ChangeOutcome, AppError>> {
  const [{ get, name }, path] = [client, args.positionals[1]];
  const response = await (path === undefined ? get("/v1/space") : get(`/v1/space?path=${encodeURIComponent(path)}`));
  if (!response.ok) return response;
  return describeResponse(response, (usage) => formatSpaceUsage(usage, name, path === undefined));
}

interface RemovalRequest {
  readonly send: (
    client: NodeClient,
    isDryRun: boolean,
    path: string,
  ) => Promise<Result<ApiResponse<FreedSpaceAnswer>, AppError>>;
  /** The question up to the node's name. Absent if the removal loses no data. */
  readonly question?: string;
}

function removeAfterPreview({ send, question }: RemovalRequest): CctlCommand["run"] {
  return changeNode(async (client, { positionals: [, path = ""], flags }, { hasYesFlag }) => {
    const execute: Change["execute"] = async () => {
      const response = await send(client, false, path);
      if (!response.ok) return response;
      return describeResponse(response, (freed) => formatFreedSpace(freed, client.name), hasProblems);
    };
    const isDryRun = flags.has("dry-run");
    // A preview walks the whole directory, so it is skipped if nobody will read it.
    if (!isDryRun && (question === undefined || hasYesFlag)) return withoutQuestion(execute);
    const preview = await send(client, true, path);
    if (!preview.ok) return preview;
    const incomplete = appError("refused", `${client.name} would not be able to remove everything`);
    const removals = formatRemovals(preview.value.json, "would remove");
    return ok({
      ...(isDryRun ? { text: removals } : { text: "", warning: removals }),
      response: preview.value,
      error: isDryRun && hasProblems(preview.value.json) ? incomplete : undefined,
      question: question && `${question} ${client.label}`,
      execute,
    });
  });
}

const hasProblems = ({ problems }: FreedSpaceAnswer): boolean => problems.length > 0;
