/** `cctl restore`: opens a backup here, says what it costs, asks, and follows until the restored cluster answers. */
import { decrypt } from "../backup/age.ts";
import { tooLarge, unpackBackup } from "../backup/archive.ts";
import { MAX_BACKUP_BYTES } from "../backup/model.ts";
import type { RestoreAnswer, RestoreBody } from "../contract/restore.ts";
import { type AppError, fail } from "../kit/app-error.ts";
import { err, ok, type Result } from "../kit/result.ts";
import { sha256Of } from "../kit/sha256.ts";
import { refuseAnswering } from "../provision/restore/former.ts";
import { agree } from "./agree.ts";
import type { Arguments } from "./arguments.ts";
import { readBackupKey } from "./backup-key.ts";
import { type Client, clientFor } from "./client.ts";
import { type CctlCommand, type Context, exitStatus } from "./context.ts";
import { readDocument } from "./document-file.ts";
import { followOperation, listOperations, retryEveryMs } from "./follow.ts";
import { jsonPrintable } from "./printable.ts";
import { formatRejoining, formatRestore } from "./restore-text.ts";

const PIECE_BYTES = 4 * 1024 * 1024;
/** From the document to the first word of a first boot, on a slow machine. */
const BEGINS_WITHIN_MS = 5 * 60_000;

export const restoreCommand: CctlCommand = {
  words: ["restore"],
  operands: "ADDR FILE",
  summary: "take the cluster back to a backup, on its own node or on a machine that waits for a document",
  flags: [
    { name: "config", value: "FILE", help: "for a machine that waits: its document, instead of the backup's" },
    { name: "key", value: "FILE", help: "the age key that opens it; default: the store's" },
    { name: "dry-run", help: "show what would be lost, and what has to be switched off" },
  ],
  run: restore,
};

async function restore(context: Context, { positionals, flags }: Arguments): Promise<Result<number, AppError>> {
  const [node = "", file = ""] = positionals;
  const plain = await open(context, file, flags.get("key"));
  if (!plain.ok) return plain;
  const config = flags.get("config");
  const document = config === undefined ? undefined : await readDocument(context, config, "new node");
  if (document?.ok === false) return document;
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  const sent = await send(client.value, plain.value);
  if (!sent.ok) return sent;

  const body: RestoreBody = {
    sha256: sha256Of(plain.value),
    ...(document === undefined ? {} : { document: document.value.text }),
  };
  const planned = await client.value.post("/v1/restore?dryRun=true", body);
  if (!planned.ok) return fail(planned.error.code, `${file} is not restored`, { cause: planned.error });
  const plan = planned.value.json as RestoreAnswer;
  const isText = context.output === "text";
  if (isText) context.io.out(formatRestore(client.value.label, plan, context.clock.nowMs()));
  if (flags.has("dry-run")) {
    context.io.out(isText ? formatRejoining(node, plan) : `${jsonPrintable(planned.value.body.trimEnd())}\n`);
    return ok(exitStatus.done);
  }
  const alone = refuseAnswering(plan.former.filter(({ isAnswering }) => isAnswering));
  if (!alone.ok) return alone;
  const agreed = await agree(context, `take cluster ${plan.backup.cluster} back to ${plan.backup.at}`);
  if (!agreed.ok) return agreed;

  const before = await listOperations(client.value);
  if (!before.ok) return before;
  const begun = await client.value.post("/v1/restore", body);
  if (!begun.ok) return begun;
  if (!isText) context.io.out(`${jsonPrintable(begun.value.body.trimEnd())}\n`);
  const answer = begun.value.json as RestoreAnswer;
  const known = before.value.map(({ id }) => id);
  const id = answer.operation === undefined ? await firstBoot(context, client.value, known) : ok(answer.operation);
  const followed = id.ok ? await followOperation(context, client.value, id.value) : id;
  if (!followed.ok) return followed;
  if (isText) context.io.out(`restored: the cluster answers\n${formatRejoining(node, answer)}`);
  return ok(exitStatus.done);
}

/** The key stays here. Whether the backup is too new is for the node to say. */
async function open(context: Context, file: string, keyFile?: string): Promise<Result<Uint8Array, AppError>> {
  const found = await context.files.stat(file);
  const sizeBytes = found.ok ? (found.value?.sizeBytes ?? 0) : 0;
  if (sizeBytes > MAX_BACKUP_BYTES) return tooLarge(sizeBytes);
  const bytes = await context.files.read(file, { maxBytes: MAX_BACKUP_BYTES });
  if (!bytes.ok) return bytes;
  const key = await readBackupKey(context, keyFile);
  if (!key.ok) return key;
  const plain = await decrypt(bytes.value, key.value);
  const judged = plain.ok ? unpackBackup(plain.value) : plain;
  return judged.ok ? plain : err({ ...judged.error, message: `${file} ${judged.error.message}` });
}

async function send(client: Client, plain: Uint8Array): Promise<Result<void, AppError>> {
  for (let offset = 0; offset < plain.length; offset += PIECE_BYTES) {
    const sent = await client.put(`/v1/restore/backup?offset=${offset}`, plain.subarray(offset, offset + PIECE_BYTES));
    if (!sent.ok) return sent;
  }
  return ok(undefined);
}

/** The operation of the first boot, which another process of the node begins. */
async function firstBoot(
  context: Context,
  client: Client,
  known: readonly string[],
): Promise<Result<string, AppError>> {
  const { clock, io } = context;
  const untilMs = clock.monotonicMs() + BEGINS_WITHIN_MS;
  while (clock.monotonicMs() < untilMs && !io.signal.aborted) {
    const listed = await listOperations(client);
    const begun = listed.ok
      ? listed.value.find(({ id, kind }) => kind === "bootstrap" && !known.includes(id))
      : undefined;
    if (begun !== undefined) return ok(begun.id);
    await clock.sleep(retryEveryMs, io.signal);
  }
  return fail("not-begun", `${client.label} has the backup, and its first boot was not seen to begin`, {
    hint: `cctl status ${client.name} says what it waits for`,
  });
}
