/**
 * Implements the `cctl backup` commands. A backup is created and encrypted on the node, and decrypted only on the
 * operator's machine.
 */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import { decryptAndValidateBackup } from "../../lib/archive/archive.ts";
import { MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { parseBackupFileName } from "../../lib/archive/names.ts";
import { tapStream } from "../../lib/archive/stream.ts";
import { isAgeRecipient } from "../../config/age-key.ts";
import type { BackupBegun, BackupBody, BackupsAnswer } from "../../api/backup.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { readUnverifiedRole } from "../../lib/pki/verify.ts";
import { printResponse, printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments } from "../cli/arguments.ts";
import { readOrCreateBackupKey, readBackupKey } from "../cli/backup-key.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, exitStatus } from "../cli/context.ts";
import { followOperation } from "../client/follow.ts";
import { requireParentDirectory } from "../cli/output-file.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatBackupList, formatBackupManifest } from "../output/backup.ts";

type CommandResult = Promise<Result<number, AppError>>;

const FILE_FLAG = {
  name: "file",
  short: "f",
  value: "FILE",
  help: "where it is put; default: under its own name, here",
};
const KEY_FLAG = { name: "key", value: "FILE", help: "the age key that opens it; default: the store's" };
const SENDER_FLAG = {
  name: "sender",
  value: "NAME",
  help: "one that it keeps for this other node; default: one of its own",
};
const RECIPIENT_FLAG = {
  name: "recipient",
  value: "KEY",
  help: "another operator's public key that shall open it; may be repeated",
  isRepeatable: true,
} as const;

/** The backup commands. Plain `backup` comes last, after the subcommands that begin with the same word. */
export const backupCommands: readonly CctlCommand[] = [
  {
    words: ["backup", "key"],
    operands: "",
    summary: "print your public key, for backup.recipients; the first use makes it",
    flags: [],
    run: printKey,
  },
  {
    words: ["backup", "run"],
    operands: "ADDR",
    summary: "make the backup that the document schedules, now",
    flags: [],
    run: runScheduled,
  },
  {
    words: ["backup", "list"],
    operands: "ADDR",
    summary: "the backups in a node's places, and those that it keeps for other nodes",
    flags: [],
    run: listBackups,
  },
  {
    words: ["backup", "fetch"],
    operands: "ADDR [NAME]",
    summary: "fetch one of those, by default the newest, and check it",
    flags: [FILE_FLAG, KEY_FLAG, SENDER_FLAG],
    run: fetchStored,
  },
  {
    words: ["backup", "check"],
    operands: "FILE",
    summary: "open a backup, judge it and say what it holds, offline",
    flags: [KEY_FLAG],
    async run(context, { positionals: [file = ""], flags }) {
      const key = await readBackupKey(context, flags.get("key"));
      return key.ok ? verifyBackup(context, file, key.value) : key;
    },
  },
  {
    words: ["backup"],
    operands: "ADDR",
    summary: "make a backup of a controller, encrypted to your key, fetch it and check it",
    flags: [FILE_FLAG, RECIPIENT_FLAG],
    run: createAndFetch,
  },
];

async function printKey(context: CctlContext): CommandResult {
  const key = await readOrCreateBackupKey(context);
  const recipients = key.ok ? await deriveAgeRecipients(key.value) : key;
  if (!recipients.ok) return recipients;
  if (context.output === "text") context.io.out(`${recipients.value.join("\n")}\n`);
  else printJsonOrYaml(context, { recipients: recipients.value });
  return ok(exitStatus.done);
}

/** Creates a backup on the node, waits for it to finish and returns its name. */
async function createBackup(
  context: CctlContext,
  client: NodeClient,
  body: BackupBody,
): Promise<Result<string, AppError>> {
  const response = await client.post("/v1/backup", body);
  if (!response.ok) return response;
  const { operation, name } = response.value.json as BackupBegun;
  const finished = await followOperation(context, client, operation);
  return finished.ok ? ok(name) : finished;
}

async function runScheduled(context: CctlContext, { positionals: [node = ""] }: ParsedArguments): CommandResult {
  const client = await createNodeClient(context, node);
  const name = client.ok ? await createBackup(context, client.value, { scheduled: true }) : client;
  if (!name.ok) return name;
  if (context.output === "text") context.io.out(`${escapeControlChars(name.value)} is stored, and was read back\n`);
  else printJsonOrYaml(context, { name: name.value });
  return ok(exitStatus.done);
}

async function createAndFetch(
  context: CctlContext,
  { positionals: [node = ""], flags, repeated }: ParsedArguments,
): CommandResult {
  const others = repeated?.get("recipient") ?? [];
  // The error does not echo the value, because it may be a private key.
  if (!others.every(isAgeRecipient))
    return fail("usage", "--recipient takes a public key, as `cctl backup key` prints it");
  const file = flags.get("file");
  const available = file === undefined ? ok(undefined) : await refuseExistingFile(context, file);
  if (!available.ok) return available;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  // The node would also refuse a non-admin, but only after cctl had already created a backup key.
  const certificate = await context.store.readText("certificate");
  if (!certificate.ok) return certificate;
  if (certificate.value === undefined || readUnverifiedRole(certificate.value) !== "admin")
    return fail("not-authorised", "a backup needs the role admin, which your certificate does not have");
  const key = await readOrCreateBackupKey(context);
  if (!key.ok) return key;
  const ownRecipients = await deriveAgeRecipients(key.value);
  if (!ownRecipients.ok) return ownRecipients;
  const name = await createBackup(context, client.value, { recipients: [...ownRecipients.value, ...others] });
  const saved = name.ok ? await downloadBackup(context, client.value, name.value, file) : name;
  return saved.ok ? verifyBackup(context, saved.value, key.value) : saved;
}

async function listBackups(context: CctlContext, { positionals: [node = ""] }: ParsedArguments): CommandResult {
  const client = await createNodeClient(context, node);
  const response = client.ok ? await client.value.get("/v1/backup") : client;
  if (!response.ok) return response;
  printResponse(context, response.value, formatBackupList);
  return ok((response.value.json as BackupsAnswer).problems.length === 0 ? exitStatus.done : exitStatus.failed);
}

async function findNewestBackup(client: NodeClient, sender: string | undefined): Promise<Result<string, AppError>> {
  const response = await client.get("/v1/backup");
  if (!response.ok) return response;
  const { backups, problems } = response.value.json as BackupsAnswer;
  const found = backups.find((each) => each.sender === sender);
  if (found !== undefined) return ok(found.name);
  const senders = [...new Set(backups.flatMap((each) => each.sender ?? []))].map((name) => escapeControlChars(name));
  return fail("no-backup", `${client.label} has no backup of ${sender ?? "its own"}`, {
    details: problems,
    ...(senders.length === 0 ? {} : { hint: `it keeps some for other nodes: give --sender ${senders.join(" or ")}` }),
  });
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
  const name = requestedName === undefined ? await findNewestBackup(client.value, sender) : ok(requestedName);
  const saved = name.ok ? await downloadBackup(context, client.value, name.value, flags.get("file"), sender) : name;
  if (!saved.ok) return saved;
  if (key.ok) return verifyBackup(context, saved.value, key.value);
  context.io.err(`cctl: warning: it was not checked: ${key.error.message}\n`);
  if (context.output === "text") context.io.out(`${saved.value}\n`);
  else printJsonOrYaml(context, { file: saved.value });
  return ok(exitStatus.done);
}

async function refuseExistingFile(context: CctlContext, file: string): Promise<Result<void, AppError>> {
  const directory = await requireParentDirectory(context, file);
  if (!directory.ok) return directory;
  const existing = await context.files.stat(file, { noFollow: true });
  if (!existing.ok) return existing;
  return existing.value === null
    ? ok(undefined)
    : fail("exists", `${file} is there already`, { hint: "give another --file" });
}

/** Downloads a backup and returns the path of the local file. */
async function downloadBackup(
  context: CctlContext,
  client: NodeClient,
  name: string,
  outputFile?: string,
  sender?: string,
): Promise<Result<string, AppError>> {
  // The name comes from the node and becomes a local path, so it must be validated.
  if (parseBackupFileName(name) === undefined) return fail("no-backup", `'${name}' is not the name of a backup`);
  const file = outputFile ?? name;
  const available = await refuseExistingFile(context, file);
  if (!available.ok) return available;
  const query = sender === undefined ? "" : `?sender=${encodeURIComponent(sender)}`;
  const chunks = client.download(`/v1/backup/${name}${query}`, MAX_BACKUP_BYTES);
  const written = await context.files.write(file, chunks, { mode: 0o600 });
  if (written.ok) return ok(file);
  const hint = `\`cctl backup fetch ${client.name} ${name}${sender === undefined ? "" : ` --sender ${sender}`}\` tries again`;
  return written.error.code === "unreachable" ? { ok: false, error: { ...written.error, hint } } : written;
}

async function verifyBackup(context: CctlContext, file: string, key: Secret): CommandResult {
  let sizeBytes = 0;
  const chunks = tapStream(context.files.readChunks(file), ({ length }) => (sizeBytes += length));
  const opened = await decryptAndValidateBackup({ name: file, chunks }, key);
  if (!opened.ok) return opened;
  const { manifest } = opened.value;
  if (context.output !== "text") printJsonOrYaml(context, { file, sizeBytes, manifest });
  else
    context.io.out(`${escapeControlChars(file)} (${formatSize(sizeBytes)}) is good\n${formatBackupManifest(manifest)}`);
  return ok(exitStatus.done);
}
