/**
 * Implements `cctl disk add`, which adds disks, arrays and volumes to a node in service after showing what happens to
 * each disk.
 */
import type { AddStorageAnswer } from "../../api/arrays.ts";
import { fail } from "../../lib/core/app-error.ts";
import { confirmedPlanFlags, confirmAndRunPlan } from "../client/confirmed-plan.ts";
import type { CctlCommand } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";

export const diskAddCommand: CctlCommand = {
  words: ["disk", "add"],
  operands: "ADDR",
  summary: "give a node in service the new disks, arrays and volumes of its document; shows each disk, and asks",
  flags: [
    { name: "file", short: "f", value: "FILE", help: "its document with the new entries; - is standard input" },
    ...confirmedPlanFlags,
    { name: "wipe-own", help: "what a Corium made on the new disks may be lost too, where their entry says wipe" },
  ],
  async run(context, args) {
    const file = args.flags.get("file");
    if (file === undefined) return fail("usage", "disk add needs --file FILE");
    const document = await readValidatedDocument(context, file, "node in service");
    if (!document.ok) return document;
    return confirmAndRunPlan<AddStorageAnswer>(context, args, {
      path: "/v1/disks/add",
      body: { document: document.value.text, ...(args.flags.has("wipe-own") ? { wipeOwn: true } : {}) },
      question: "add this storage to",
      head: ({ warnings, disks }) => [...warnings.map(({ path, message }) => `warning: ${path}: ${message}`), ...disks],
    });
  },
};
