/**
 * Implements `cctl baseline adopt`, which gives a node that lost its applied-configuration record the document that was
 * last applied.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { AdoptBaselineBody } from "../../api/wire.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import { runNodeChange, withoutQuestion } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";

export const baselineAdoptCommand: CctlCommand = {
  words: ["baseline", "adopt"],
  operands: "ADDR",
  summary: "Restore a node's lost record of its document, if its files match",
  example: "cctl baseline adopt node1 -f node.yaml",
  flags: [
    {
      name: "file",
      short: "f",
      value: "FILE",
      help: "Read the last applied document from FILE (- for standard input)",
    },
    { name: "dry-run", help: "Only compare the document with the node's files" },
  ],
  run: adoptBaseline,
};

async function adoptBaseline(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const file = args.flags.get("file");
  if (file === undefined) return fail("usage", "baseline adopt requires --file FILE");
  const document = await readValidatedDocument(context, file, "node in service");
  if (!document.ok) return document;
  const body: AdoptBaselineBody = { document: document.value.text };
  const text = "the node's files match this document\n";
  return runNodeChange(context, args, async (client) => {
    const execute = async () =>
      describeResponse(await client.post("/v1/baseline", body), () => `baseline recorded: ${text}`);
    if (!args.flags.has("dry-run")) return withoutQuestion(execute);
    const planned = await client.post("/v1/baseline?dryRun=true", body);
    return planned.ok ? ok({ text, response: planned.value, question: undefined, execute }) : planned;
  });
}
