/** Adds disks, arrays and volumes to a node in service, after saying what becomes of each disk. */
import type { AddStorageAnswer } from "../contract/arrays.ts";
import { type AppError, fail } from "../kit/app-error.ts";
import { ok, type Result } from "../kit/result.ts";
import { agree } from "./agree.ts";
import { printAnswer } from "./answers.ts";
import type { Arguments } from "./arguments.ts";
import { clientFor } from "./client.ts";
import { type CctlCommand, type Context, exitStatus } from "./context.ts";
import { readDocument } from "./document-file.ts";
import { followOperation } from "./follow.ts";
import { printable } from "./printable.ts";

export const diskAddCommand: CctlCommand = {
  words: ["disk", "add"],
  operands: "ADDR",
  summary: "give a node in service the new disks, arrays and volumes of its document; shows each disk, and asks",
  flags: [
    { name: "file", short: "f", value: "FILE", help: "its document with the new entries; - is standard input" },
    { name: "dry-run", help: "show the plan and stop" },
    { name: "plan", value: "ID", help: "only if the plan still is the one that a dry run showed with this id" },
    { name: "wipe-own", help: "what a Corium made on the new disks may be lost too, where their entry says wipe" },
  ],
  run: add,
};

const planText = ({ disks, steps, consequences, warnings, confirmation }: AddStorageAnswer): string =>
  [
    ...warnings.map(({ path, message }) => `warning: ${path}: ${message}`),
    ...disks,
    ...steps.map(({ title }) => `- ${title}`),
    ...consequences,
    `plan ${confirmation}`,
  ]
    .map((line) => `${printable(line)}\n`)
    .join("");

async function add(context: Context, { positionals, flags }: Arguments): Promise<Result<number, AppError>> {
  const file = flags.get("file");
  if (file === undefined) return fail("usage", "disk add needs --file FILE");
  const document = await readDocument(context, file, "node in service");
  if (!document.ok) return document;
  const client = await clientFor(context, positionals[0] ?? "");
  if (!client.ok) return client;
  const body = { document: document.value.text, ...(flags.has("wipe-own") ? { wipeOwn: true } : {}) };
  const planned = await client.value.post("/v1/disks/add?dryRun=true", body);
  if (!planned.ok) return planned;
  if (flags.has("dry-run")) {
    printAnswer(context, planned.value, planText);
    return ok(exitStatus.done);
  }
  const plan = planned.value.json as AddStorageAnswer;
  (context.output === "text" ? context.io.out : context.io.err)(planText(plan));
  const agreed = await agree(context, `add this storage to ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const confirmation = flags.get("plan") ?? plan.confirmation;
  const begun = await client.value.post("/v1/disks/add", { ...body, confirmation });
  if (!begun.ok) return begun;
  printAnswer(context, begun.value, () => "");
  const followed = await followOperation(context, client.value, (begun.value.json as AddStorageAnswer).operation ?? "");
  if (!followed.ok) return followed;
  if (context.output === "text") context.io.out("done\n");
  return ok(exitStatus.done);
}
