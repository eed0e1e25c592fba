/** Implements the commands that list a node's volumes, back them up and check their copies. */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { printJsonOrYaml, printResponse } from "../shell/print-response.ts";
import { explainMissingRoute, runVolumeTaskOnNode } from "../actions/volume-backup.ts";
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
    run: listVolumes,
  },
  {
    words: ["volume", "backup"],
    operands: "ADDR",
    summary: "Back up a node's volumes now, without the control plane",
    example: "cctl volume backup node1",
    flags: [],
    run: backUpVolumes,
  },
];

async function listVolumes(context: CctlContext, { positionals: [node = ""] }: ParsedArguments): CommandResult {
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const response = await client.value.get("/v1/volume-backup");
  if (!response.ok) return explainMissingRoute(client.value, response.error);
  printResponse(context, response.value, (status) => formatVolumeList(status, context.clock.nowMs()));
  const { problem, missing } = response.value.json;
  return ok(problem === undefined && missing === undefined ? cctlExitCodes.done : cctlExitCodes.failed);
}

async function backUpVolumes(context: CctlContext, { positionals: [node = ""] }: ParsedArguments): CommandResult {
  const client = await createNodeClient(context, node);
  const status = client.ok ? await runVolumeTaskOnNode(context, client.value, "backup") : client;
  if (!status.ok) return status;
  if (context.output === "text") context.io.out(formatVolumeTable(status.value, context.clock.nowMs()));
  else printJsonOrYaml(context, { volumes: status.value.volumes });
  return ok(cctlExitCodes.done);
}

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
  if (context.output === "text") context.io.out(verdict + formatVolumeTable(status.value, context.clock.nowMs()));
  else printJsonOrYaml(context, { repository, volumes });
  return ok(cctlExitCodes.done);
}
