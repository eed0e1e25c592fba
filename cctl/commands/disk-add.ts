/**
 * Implements `cctl disk add`, which adds disks, arrays and volumes to a node in service after showing what happens to
 * each disk.
 */
import { fail } from "../../lib/core/app-error.ts";
import { dryRunAndPlanIdFlags, describePlanWithId } from "../shell/plan-with-id.ts";
import type { CctlCommand } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import { addVolumeRecoveryKeys } from "../actions/volume-recovery-keys.ts";
import type { NodeClient } from "../client/client.ts";
import { runNodeChange } from "../shell/change.ts";
import { keepNodeRecipients } from "../actions/recipients.ts";

export const diskAddCommand: CctlCommand = {
  words: ["disk", "add"],
  operands: "ADDR",
  summary: "Add a document's new disks, arrays and volumes to a running node",
  example: "cctl disk add node1 -f node.yaml --dry-run",
  editsDocument: true,
  flags: [
    {
      name: "file",
      short: "f",
      value: "FILE",
      help: "Read the document with the new entries from FILE (- for standard input)",
    },
    ...dryRunAndPlanIdFlags,
    { name: "wipe-own", help: "Also erase Corium's data on new disks whose entry allows wiping" },
  ],
  async run(context, args) {
    const file = args.flags.get("file");
    if (file === undefined) return fail("usage", "disk add requires --file FILE");
    const document = await readValidatedDocument(context, file, "node in service");
    if (!document.ok) return document;
    let node: NodeClient | undefined;
    const added = await runNodeChange(context, args, async (client) => {
      const text = await keepNodeRecipients(client, document.value.text);
      if (!text.ok) return text;
      const body = { document: text.value, ...(args.flags.has("wipe-own") ? { wipeOwn: true } : {}) };
      return describePlanWithId(client, args, {
        planned: await client.post("/v1/disks/add?dryRun=true", body),
        start(confirmation) {
          node = client;
          return client.post("/v1/disks/add", { ...body, confirmation });
        },
        question: `Add this storage to ${client.label}`,
        head: ({ warnings, disks }) => [
          ...warnings.map(({ path, message }) => `warning: ${path}: ${message}`),
          ...disks,
        ],
      });
    });
    if (added.ok && node !== undefined) await addVolumeRecoveryKeys(context, node, document.value.document);
    return added;
  },
};
