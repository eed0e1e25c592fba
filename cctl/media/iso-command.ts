import type { CctlCommand } from "../cli/context.ts";
import { secretFlagSpec } from "../actions/secrets.ts";

export const isoCustomizeCommand: CctlCommand = {
  words: ["iso", "customize"],
  operands: "IN.iso",
  summary: "Copy a Corium ISO and add your operator CA, a document or kernel arguments",
  example: "cctl iso customize corium.iso --out site.iso --operator-ca",
  flags: [
    { name: "out", value: "FILE", help: "Write the new ISO to FILE (required)" },
    { name: "operator-ca", help: "Add your CA and a media key, so that no claim code is needed" },
    { name: "config", value: "FILE", help: "Add the document in FILE (- for standard input)" },
    { ...secretFlagSpec, help: "Add FILE as the document's secret NAME (repeatable)" },
    {
      name: "kernel-arg",
      value: "ARGS",
      help: "Add kernel arguments, separated by spaces (repeatable)",
      isRepeatable: true,
    },
    { name: "force", help: "Replace the output file if it exists" },
  ],
  isStoreOptional: true,
  run: async (context, args) => (await import("./iso.main.ts")).runIsoCustomize(context, args),
};
