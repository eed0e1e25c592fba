/**
 * Implements the `cctl backup` commands. A backup is created and encrypted on the node, and decrypted only on the
 * operator's machine.
 */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import { isAgeRecipient } from "../../config/values/age-key.ts";
import { isMisspelling } from "../../config/values/names.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { printOutcome } from "../shell/change.ts";
import { printResponse } from "../shell/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { readOrCreateBackupKey, readBackupKey, BACKUP_KEY_FLAG } from "../cli/backup-key.ts";
import {
  downloadBackup,
  refuseExistingFile,
  takeVerifiedBackup,
  type VerifiedBackup,
  verifyBackup,
} from "../actions/backup.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { describeUnusualBackups, readBackupListing, selectNewestBackup } from "../actions/stored-backups.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatBackupList, formatBackupManifest } from "../output/backup.ts";
import { printWarnings } from "../shell/print-warnings.ts";
import { backupRunCommand } from "./backup-run.ts";
import { checkVolumeCopies } from "./volume-backup.ts";

type CommandResult = Promise<Result<number, AppError>>;

const FILE_FLAG = {
  name: "file",
  short: "f",
  value: "FILE",
  help: "Save the backup to FILE (default: its name, in the current directory)",
};
const VOLUMES_FLAG = { name: "volumes", help: "Instead, have node ADDR read and verify all copies of its volumes" };
const SENDER_FLAG = {
  name: "sender",
  value: "NAME",
  help: "Fetch a backup held for this other node (default: the node's own)",
};
const RECIPIENT_FLAG = {
  name: "recipient",
  value: "KEY",
  help: "Also encrypt to another operator's public key (repeatable)",
  isRepeatable: true,
} as const;

/** The backup commands. Plain `backup` comes last, after the subcommands that begin with the same word. */
export const backupCommands: readonly CctlCommand[] = [
  {
    words: ["backup", "key"],
    operands: "",
    summary: "Print the public key for your backups, and create the key if you have none",
    example: "cctl backup key",
    flags: [],
    run: printKey,
  },
  backupRunCommand,
  {
    words: ["backup", "list"],
    operands: "ADDR",
    summary: "List a node's backups, including those it holds for other nodes",
    example: "cctl backup list node1",
    flags: [],
    run: listBackups,
  },
  {
    words: ["backup", "fetch"],
    operands: "ADDR [NAME]",
    summary: "Download and verify a stored backup (default: the newest)",
    example: "cctl backup fetch node1 -f latest.tar.age",
    flags: [FILE_FLAG, BACKUP_KEY_FLAG, SENDER_FLAG],
    run: fetchStored,
  },
  {
    words: ["backup", "check"],
    operands: "FILE|ADDR",
    summary: "Decrypt and verify a backup file offline, and show its contents",
    example: "cctl backup check node1.tar.age",
    flags: [BACKUP_KEY_FLAG, VOLUMES_FLAG],
    isStoreOptional: true,
    async run(context, { positionals: [target = ""], flags }) {
      const key = await readBackupKey(context, flags.get("key"));
      if (!key.ok) return key;
      if (flags.has("volumes")) return checkVolumeCopies(context, target, key.value);
      return printBackup(context, await verifyBackup(context, target, key.value));
    },
  },
  {
    words: ["backup"],
    operands: "ADDR",
    summary: "Back up a controller, then download and verify the encrypted backup",
    example: "cctl backup node1 -f node1.tar.age",
    flags: [FILE_FLAG, RECIPIENT_FLAG],
    run: createAndFetch,
  },
];

async function printKey(context: CctlContext): CommandResult {
  const key = await readOrCreateBackupKey(context, { isRequested: true });
  const recipients = key.ok ? await deriveAgeRecipients(key.value) : key;
  if (!recipients.ok) return recipients;
  return printOutcome(
    context,
    ok({ text: `${recipients.value.join("\n")}\n`, data: { recipients: recipients.value } }),
  );
}

async function createAndFetch(
  context: CctlContext,
  { positionals: [node = ""], flags, repeated }: ParsedArguments,
): CommandResult {
  const others = repeated?.get("recipient") ?? [];
  // The error does not echo the value, because it may be a private key.
  if (!others.every(isAgeRecipient))
    return fail("usage", "--recipient must be a public key, as printed by `cctl backup key`");
  const file = flags.get("file");
  const available = file === undefined ? ok(undefined) : await refuseExistingFile(context, file);
  if (!available.ok) return available;
  const client = await createNodeClient(context, node);
  if (!client.ok) return err(withSubcommandHint(client.error, node));
  return printBackup(context, await takeVerifiedBackup(context, client.value, { file, others }));
}

/** Suggests the subcommand for a typo such as `cctl backup keys`, which cctl parses as `cctl backup NODE`. */
function withSubcommandHint(error: AppError, node: string): AppError {
  const meant = backupCommands.find(({ words }) => isMisspelling(node, words.slice(1)));
  if (error.code !== "not-enrolled" || meant === undefined) return error;
  return { ...error, hint: `did you mean ${meant.words.join(" ")}? To list the known nodes, run \`cctl nodes\`` };
}

async function listBackups(context: CctlContext, { positionals: [node = ""] }: ParsedArguments): CommandResult {
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const response = await client.value.get("/v1/backup");
  if (!response.ok) return response;
  printResponse(context, response.value, formatBackupList);
  const listing = await readBackupListing(client.value, response.value.json, context.clock.nowMs());
  printWarnings(context.io, describeUnusualBackups(listing));
  return ok(listing.problems.length === 0 ? cctlExitCodes.done : cctlExitCodes.failed);
}

async function findNewestBackup(
  context: CctlContext,
  client: NodeClient,
  sender: string | undefined,
): Promise<Result<string, AppError>> {
  const response = await client.get("/v1/backup");
  if (!response.ok) return response;
  const listing = await readBackupListing(client, response.value.json, context.clock.nowMs());
  const newest = selectNewestBackup(client, listing, sender);
  if (!newest.ok) return newest;
  printWarnings(context.io, newest.value.warnings);
  return ok(newest.value.name);
}

/**
 * Downloads a stored backup, and verifies it if a key is available. A machine that only collects backups needs no key.
 */
async function fetchStored(
  context: CctlContext,
  { positionals: [node = "", requestedName], flags }: ParsedArguments,
): CommandResult {
  const key = await readBackupKey(context, flags.get("key"));
  if (!key.ok && flags.has("key")) return key;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const sender = flags.get("sender");
  const name = requestedName === undefined ? await findNewestBackup(context, client.value, sender) : ok(requestedName);
  const saved = name.ok ? await downloadBackup(context, client.value, name.value, flags.get("file"), sender) : name;
  if (!saved.ok) return saved;
  if (key.ok) return printBackup(context, await verifyBackup(context, saved.value, key.value));
  context.io.err(`cctl: warning: the backup was downloaded but not verified: ${key.error.message}\n`);
  return printOutcome(context, ok({ text: `${saved.value}\n`, data: { file: saved.value } }));
}

async function printBackup(context: CctlContext, verified: Result<VerifiedBackup, AppError>): CommandResult {
  if (!verified.ok) return verified;
  const { file, sizeBytes, manifest } = verified.value;
  const text = `${escapeControlChars(file)} (${formatSize(sizeBytes)}) is a valid backup\n${formatBackupManifest(manifest)}`;
  return printOutcome(context, ok({ text, data: { file, sizeBytes, manifest } }));
}
