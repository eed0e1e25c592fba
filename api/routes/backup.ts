import { z } from "zod";

import { isRecipient, MAX_RECIPIENTS } from "../../config/age-key.ts";
import type { Document } from "../../config/document.ts";
import type { BackupBegun, BackupBody } from "../../contract/backup.ts";
import { err, ok, type Result } from "../../kit/result.ts";
import { planBackup } from "../../supervisor/backup/make.ts";
import type { BackupPorts } from "../../supervisor/backup/model.ts";
import { beginBackup } from "../../supervisor/backup/operation.ts";
import { listBackups, readStored } from "../../supervisor/backup/stored.ts";
import { onController } from "../controller.ts";
import { json, problem, sentence } from "../problem.ts";
import type { Route, RouteContext } from "../route.ts";
import { SMALL_BODY_BYTES, withBody } from "../route.ts";
import type { ApiServices } from "../services.ts";

export const recipientsSchema = z
  .array(z.string().refine(isRecipient, "wanted a public key of age, `age1…`"))
  .max(MAX_RECIPIENTS)
  .exactOptional();

const backupSchema = z.strictObject({
  recipients: recipientsSchema.meta({
    description: "public keys of age that it is encrypted to, beside those of the document",
  }),
  scheduled: z
    .boolean()
    .exactOptional()
    .meta({ description: "true: what the schedule does, now; otherwise it stays on the node, to be fetched" }),
});

export const BACKUP_ROUTES: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/backup",
    role: "readonly",
    summary: "on a controller: the backups in its folders and its bucket",
    async run({ services }) {
      const node = backedUp(services);
      return node.ok ? json(200, await listBackups(...node.value)) : node.error;
    },
  },
  withBody({
    method: "POST",
    path: "/v1/backup",
    role: "admin",
    summary: "on a controller: make an encrypted backup",
    schema: backupSchema,
    limitBytes: SMALL_BODY_BYTES,
    run: make,
  }),
  {
    method: "GET",
    path: "/v1/backup/:name",
    role: "admin",
    summary: "on a controller: one backup, as the encrypted file that it is",
    isFile: true,
    run: send,
  },
];

function backedUp(services: ApiServices): Result<readonly [BackupPorts, Document], Response> {
  const controller = onController(services);
  if (!controller.ok) return controller;
  if (services.backups === undefined) return err(problem(409, "this is no installed node", { reason: "not-a-node" }));
  return ok([services.backups, controller.value.document]);
}

async function make({ services, body, query, requester, note }: RouteContext<BackupBody>): Promise<Response> {
  if (query.has("dryRun")) return problem(400, "a backup has no dry run", { reason: "dry-run" });
  const node = backedUp(services);
  if (!node.ok) return node.error;
  const [ports] = node.value;
  const isScheduled = body.scheduled === true;
  const plan = await planBackup(ports, { isScheduled, recipients: body.recipients ?? [] });
  if (!plan.ok) return problem(409, sentence(plan.error), { reason: plan.error.code });
  const begun = beginBackup(ports, plan.value, requester);
  if (begun.kind === "busy") return problem(409, begun.message, { reason: "busy", operation: begun.operation });
  // The database is gone, or closed under a daemon that ends: the next one closes the operation.
  begun.ended.catch((thrown: unknown) => void process.stderr.write(`backup: ${String(thrown)}\n`));
  const { name, recipients } = plan.value;
  note(`${name} for ${recipients.join(", ")}`);
  return json(202, { operation: begun.operation, name } satisfies BackupBegun);
}

/** The server gives a reader a limited time for each piece. */
const PIECE_BYTES = 64 * 1024;

async function send({ services, params }: RouteContext): Promise<Response> {
  const node = backedUp(services);
  if (!node.ok) return node.error;
  const read = await readStored(...node.value, params["name"] ?? "");
  if (!read.ok) {
    return problem(read.error.code === "no-backup" ? 404 : 503, sentence(read.error), { reason: read.error.code });
  }
  const bytes = read.value;
  let at = 0;
  const pieces = new ReadableStream<Uint8Array>({
    pull: (stream) => (at < bytes.length ? stream.enqueue(bytes.subarray(at, (at += PIECE_BYTES))) : stream.close()),
  });
  const headers = { "content-type": "application/octet-stream", "cache-control": "no-store" };
  return new Response(pieces, { headers: { ...headers, "content-length": String(bytes.length) } });
}
