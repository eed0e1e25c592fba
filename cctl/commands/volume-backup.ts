/** Implements the commands that list a node's volumes, back them up and check their copies. */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { changeNode, printOutcome, withoutQuestion } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";
import { readNode } from "../shell/read.ts";
import { runVolumeTaskOnNode } from "../actions/volume-backup.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatVolumeList, formatVolumeTable } from "../output/volume-backup.ts";

type CommandResult = Promise<Result<number, AppError>>;

export const volumeBackupCommands: readonly CctlCommand[] = [
  {
    words: ["volume", "list"],
    operands: "ADDR",
    summary: "List a node's volumes and the last good copy of each",
    example: "cctl volume list node1",
    flags: [],
    run: readNode(async (client, _, { clock }) => {
      const response = await client.get("/v1/volume-backup");
      if (!response.ok) return response;
      return describeResponse(
        response,
        (status) => formatVolumeList(status, clock.nowMs()),
        ({ problem, missing }) => problem !== undefined || missing !== undefined,
      );
    }),
  },
  {
    words: ["volume", "backup"],
    operands: "ADDR",
    summary: "Back up a node's volumes now, without the control plane",
    example: "cctl volume backup node1",
    flags: [],
    run: changeNode((client, _, context) =>
      withoutQuestion(async () => {
        const status = await runVolumeTaskOnNode(context, client, "backup");
        if (!status.ok) return status;
        const { volumes } = status.value;
        return ok({ text: formatVolumeTable(status.value, context.clock.nowMs()), data: { volumes } });
      }),
    ),
  },
];

/** Has the node verify its repository and password file, and checks that this file is encrypted to `key`. */
export async function checkVolumeCopies(context: CctlContext, node: string, key: Secret): CommandResult {
  const ownKeys = await deriveAgeRecipients(key);
  if (!ownKeys.ok) return ownKeys;
  const client = await createNodeClient(context, node);
  const status = client.ok ? await runVolumeTaskOnNode(context, client.value, "check") : client;
  if (!status.ok) return status;
  const { repository = "", recipients = [], volumes } = status.value;
  if (!ownKeys.value.some((own) => recipients.includes(own))) {
    return fail("backup-key", "the data is intact, but the repository's password is not encrypted to your backup key", {
      hint: `pass the right key with --key, or add yours to backup.recipients and run \`cctl volume backup ${node}\``,
    });
  }
  const verdict = `all data in ${escapeControlChars(repository)} is intact, and its password is encrypted to your key\n`;
  const text = verdict + formatVolumeTable(status.value, context.clock.nowMs());
  return printOutcome(context, ok({ text, data: { repository, volumes } }));
}
