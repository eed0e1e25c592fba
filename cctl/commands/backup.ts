/** Backups: made on the node, encrypted there, and opened only here. */
import { recipientsOf } from "../../lib/archive/age.ts";
import { openBackup } from "../../lib/archive/archive.ts";
import { MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { parseName } from "../../lib/archive/names.ts";
import { tap } from "../../lib/archive/stream.ts";
import { isRecipient } from "../../config/age-key.ts";
import type { BackupBegun, BackupBody, BackupsAnswer } from "../../api/backup.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { claimedRole } from "../../lib/pki/verify.ts";
import { printAnswer, printValue } from "../client/answers.ts";
import type { Arguments } from "../cli/arguments.ts";
import { ownBackupKey, readBackupKey } from "../cli/backup-key.ts";
import { type Client, clientFor } from "../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { followOperation } from "../client/follow.ts";
import { needFolderOf } from "../cli/new-file.ts";
import { printable } from "../output/printable.ts";
import { backupsText, manifestText } from "../output/backup.ts";

type Ended = Promise<Result<number, AppError>>;

const FILE = { name: "file", short: "f", value: "FILE", help: "where it is put; default: under its own name, here" };
const KEY = { name: "key", value: "FILE", help: "the age key that opens it; default: the store's" };
const SENDER = {
  name: "sender",
  value: "NAME",
  help: "one that it keeps for this other node; default: one of its own",
};
const RECIPIENT = {
  name: "recipient",
  value: "KEY",
  help: "another operator's public key that shall open it; may be repeated",
  isRepeatable: true,
} as const;

/** `backup` alone comes last: the first command whose words fit is taken. */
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
    run: list,
  },
  {
    words: ["backup", "fetch"],
    operands: "ADDR [NAME]",
    summary: "fetch one of those, by default the newest, and check it",
    flags: [FILE, KEY, SENDER],
    run: fetchStored,
  },
  {
    words: ["backup", "check"],
    operands: "FILE",
    summary: "open a backup, judge it and say what it holds, offline",
    flags: [KEY],
    async run(context, { positionals: [file = ""], flags }) {
      const key = await readBackupKey(context, flags.get("key"));
      return key.ok ? check(context, file, key.value) : key;
    },
  },
  {
    words: ["backup"],
    operands: "ADDR",
    summary: "make a backup of a controller, encrypted to your key, fetch it and check it",
    flags: [FILE, RECIPIENT],
    run: makeAndFetch,
  },
];

async function printKey(context: Context): Ended {
  const key = await ownBackupKey(context);
  const recipients = key.ok ? await recipientsOf(key.value) : key;
  if (!recipients.ok) return recipients;
  if (context.output === "text") context.io.out(`${recipients.value.join("\n")}\n`);
  else printValue(context, { recipients: recipients.value });
  return ok(exitStatus.done);
}

/** The value is its name. */
async function make(context: Context, client: Client, body: BackupBody): Promise<Result<string, AppError>> {
  const answer = await client.post("/v1/backup", body);
  if (!answer.ok) return answer;
  const { operation, name } = answer.value.json as BackupBegun;
  const ended = await followOperation(context, client, operation);
  return ended.ok ? ok(name) : ended;
}

async function runScheduled(context: Context, { positionals: [node = ""] }: Arguments): Ended {
  const client = await clientFor(context, node);
  const name = client.ok ? await make(context, client.value, { scheduled: true }) : client;
  if (!name.ok) return name;
  if (context.output === "text") context.io.out(`${printable(name.value)} is stored, and was read back\n`);
  else printValue(context, { name: name.value });
  return ok(exitStatus.done);
}

async function makeAndFetch(context: Context, { positionals: [node = ""], flags, repeated }: Arguments): Ended {
  const others = repeated?.get("recipient") ?? [];
  // Not quoted: it may be the private half.
  if (!others.every(isRecipient))
    return fail("usage", "--recipient takes a public key, as `cctl backup key` prints it");
  const file = flags.get("file");
  const free = file === undefined ? ok(undefined) : await refuseTaken(context, file);
  if (!free.ok) return free;
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  // The node would refuse too, but by then a key would have been made.
  const certificate = await context.store.readText("certificate");
  if (!certificate.ok) return certificate;
  if (certificate.value === undefined || claimedRole(certificate.value) !== "admin")
    return fail("not-authorised", "a backup needs the role admin, which your certificate does not have");
  const key = await ownBackupKey(context);
  if (!key.ok) return key;
  const own = await recipientsOf(key.value);
  if (!own.ok) return own;
  const name = await make(context, client.value, { recipients: [...own.value, ...others] });
  const saved = name.ok ? await save(context, client.value, name.value, file) : name;
  return saved.ok ? check(context, saved.value, key.value) : saved;
}

async function list(context: Context, { positionals: [node = ""] }: Arguments): Ended {
  const client = await clientFor(context, node);
  const answer = client.ok ? await client.value.get("/v1/backup") : client;
  if (!answer.ok) return answer;
  printAnswer(context, answer.value, backupsText);
  return ok((answer.value.json as BackupsAnswer).problems.length === 0 ? exitStatus.done : exitStatus.failed);
}

async function newest(client: Client, sender: string | undefined): Promise<Result<string, AppError>> {
  const answer = await client.get("/v1/backup");
  if (!answer.ok) return answer;
  const { backups, problems } = answer.value.json as BackupsAnswer;
  const found = backups.find((each) => each.sender === sender);
  if (found !== undefined) return ok(found.name);
  const senders = [...new Set(backups.flatMap((each) => each.sender ?? []))].map((name) => printable(name));
  return fail("no-backup", `${client.label} has no backup of ${sender ?? "its own"}`, {
    details: problems,
    ...(senders.length === 0 ? {} : { hint: `it keeps some for other nodes: give --sender ${senders.join(" or ")}` }),
  });
}

/** A machine that only collects backups needs no key to them. */
async function fetchStored(context: Context, { positionals: [node = "", wanted], flags }: Arguments): Ended {
  const key = await readBackupKey(context, flags.get("key"));
  if (!key.ok && flags.has("key")) return key;
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  const sender = flags.get("sender");
  const name = wanted === undefined ? await newest(client.value, sender) : ok(wanted);
  const saved = name.ok ? await save(context, client.value, name.value, flags.get("file"), sender) : name;
  if (!saved.ok) return saved;
  if (key.ok) return check(context, saved.value, key.value);
  context.io.err(`cctl: warning: it was not checked: ${key.error.message}\n`);
  if (context.output === "text") context.io.out(`${saved.value}\n`);
  else printValue(context, { file: saved.value });
  return ok(exitStatus.done);
}

async function refuseTaken(context: Context, file: string): Promise<Result<void, AppError>> {
  const folder = await needFolderOf(context, file);
  if (!folder.ok) return folder;
  const there = await context.files.stat(file, { noFollow: true });
  if (!there.ok) return there;
  return there.value === null
    ? ok(undefined)
    : fail("exists", `${file} is there already`, { hint: "give another --file" });
}

/** The value is the file. */
async function save(
  context: Context,
  client: Client,
  name: string,
  given?: string,
  sender?: string,
): Promise<Result<string, AppError>> {
  // A node's word becomes a path here.
  if (parseName(name) === undefined) return fail("no-backup", `'${name}' is not the name of a backup`);
  const file = given ?? name;
  const free = await refuseTaken(context, file);
  if (!free.ok) return free;
  const query = sender === undefined ? "" : `?sender=${encodeURIComponent(sender)}`;
  const chunks = client.download(`/v1/backup/${name}${query}`, MAX_BACKUP_BYTES);
  const written = await context.files.write(file, chunks, { mode: 0o600 });
  if (written.ok) return ok(file);
  const hint = `\`cctl backup fetch ${client.name} ${name}${sender === undefined ? "" : ` --sender ${sender}`}\` tries again`;
  return written.error.code === "unreachable" ? { ok: false, error: { ...written.error, hint } } : written;
}

async function check(context: Context, file: string, key: Secret): Ended {
  let sizeBytes = 0;
  const chunks = tap(context.files.readChunks(file), ({ length }) => (sizeBytes += length));
  const opened = await openBackup({ name: file, chunks }, key);
  if (!opened.ok) return opened;
  const { manifest } = opened.value;
  if (context.output !== "text") printValue(context, { file, sizeBytes, manifest });
  else context.io.out(`${printable(file)} (${formatSize(sizeBytes)}) is good\n${manifestText(manifest)}`);
  return ok(exitStatus.done);
}
