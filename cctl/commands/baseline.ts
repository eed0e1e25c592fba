/**
 * Implements `cctl baseline adopt`, which gives a node that lost its applied-configuration record the document that was
 * last applied.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { AdoptBaselineBody } from "../../api/wire.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";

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
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const body: AdoptBaselineBody = { document: document.value.text };
  const isDryRun = args.flags.has("dry-run");
  const response = await client.value.post(`/v1/baseline${isDryRun ? "?dryRun=true" : ""}`, body);
  if (!response.ok) return response;
  printResponse(context, response.value, ({ status }) =>
    status === "planned"
      ? "the node's files match this document\n"
      : "baseline recorded: the node's files match this document\n",
  );
  return ok(cctlExitCodes.done);
}
