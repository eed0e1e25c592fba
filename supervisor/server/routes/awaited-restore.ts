/**
 * Routes with which cctl plans a restore before the machine is installed. The machine fetches the encrypted backup,
 * because it is on the site's network and knows the document's proxy and CAs. Only cctl can decrypt it.
 */
import { z } from "zod";
import { refuseIfStaleControllersReachable } from "../../../api/messages/stale-controllers.ts";
import type { PrepareRestoreBody, StoredBackupsBody } from "../../../api/restore.ts";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import { backupManifestSchema } from "../../../lib/archive/model.ts";
import { type AppError, formatError } from "../../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { readAwaitedBackup, writeAwaitedBackup } from "../../../state/awaited.ts";
import { readRestoreRecord } from "../../../state/restored.ts";
import type { BackupDestination } from "../../backup/model.ts";
import { listDestination, openBackupIn, selectDestinationsBeforeFirstBoot } from "../../backup/stored.ts";
import { parseBackupDocument, previewRestore } from "../../restore/fit.ts";
import { previewRehearsal } from "../../restore/rehearsal-inspect.ts";
import { isProvisioning } from "../accept-document.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { withPlannedFiles } from "../planned-files.ts";
import { type ErrorResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_DOCUMENT_BODY_BYTES, type Route, type RouteContext, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";
import { streamedFileResponse } from "../streamed-file.ts";
import { readK0sConsentHeader } from "../k0s-consent.ts";
import { preferSchema } from "./volume-restore.ts";
import { parseRestoredDocument } from "../../../diff/proposal.ts";
import { type Finding, hasErrors } from "../../../lib/core/finding.ts";
import type { InheritedSettings } from "../../../config/inherited.ts";
import { readBackedUpSettings } from "../../../config/old-defaults.ts";
import { parseNodeDocument } from "../../../offline/check-document.ts";

const documentSchema = z.string().meta({ description: "the document for the first boot" });

const storedSchema = z.strictObject({
  document: documentSchema,
  secrets: z.record(z.string(), z.string()).meta({ description: "its secrets, which are not stored" }),
});

const filesSchema = z.record(z.string(), z.string());
const secretContentSchema = z.strictObject({ before: filesSchema, after: filesSchema }).optional().meta({
  description: "the files of contentFrom and valuesFrom, from the backup and for the document; they are only compared",
});

const prepareSchema = z.strictObject({
  document: documentSchema,
  backup: z.strictObject({
    name: z.string().max(255).meta({ description: "the backup's file name" }),
    sha256: z.hex().length(64).meta({ description: "the SHA-256 hash of the decrypted backup" }),
    manifest: backupManifestSchema.pick({
      release: true,
      k0sVersion: true,
      stateSchema: true,
      machineId: true,
      cluster: true,
      datastore: true,
      encryptedSecrets: true,
      inherited: true,
      addresses: true,
      controllers: true,
      addons: true,
    }),
    document: z.string().meta({ description: "the document in the backup" }),
  }),
  secretContent: secretContentSchema,
  prefer: preferSchema,
});

const backupSchema = prepareSchema.shape.backup;
const rehearsalSchema = z.strictObject({
  document: z.string().meta({ description: "the document that the real restore would use" }),
  backup: backupSchema.extend({
    manifest: backupSchema.shape.manifest.extend({ nodeAddresses: backupManifestSchema.shape.nodeAddresses }),
  }),
  secretContent: secretContentSchema,
});

const refuse = (error: AppError, status: 404 | 409 | 503 = 409): ErrorResponse =>
  problem(status, formatError(error), { reason: error.code });

const invalidDocumentProblem = (problems: readonly Finding[]): ErrorResponse =>
  problem(400, "the document is invalid", { reason: "invalid-document", problems });

export const AWAITED_RESTORE_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "listStoredBackups",
    method: "POST",
    path: "/v1/restore/stored",
    role: "admin",
    summary: "List the backups in the bucket and the directories that a document names, before the first boot",
    schema: storedSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body }): Promise<RouteResult<"listStoredBackups">> {
      const destinations = await openDestinations(services, body);
      if (!destinations.ok) return destinations.error;
      const listings = await Promise.all(destinations.value.map(listDestination));
      const backups = listings.flatMap((listing) => listing.backups);
      return jsonResponse(200, { backups, problems: listings.flatMap(({ problems }) => problems) });
    },
  }),
  defineRouteWithBody({
    id: "getStoredBackup",
    method: "POST",
    path: "/v1/restore/stored/:name",
    role: "admin",
    summary: "Download one of those backups, encrypted as it is",
    refuses: { 404: "backup not found" },
    schema: storedSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body, params }): Promise<RouteResult<"getStoredBackup">> {
      const destinations = await openDestinations(services, body);
      if (!destinations.ok) return destinations.error;
      const read = await openBackupIn(destinations.value, params["name"] ?? "");
      if (read.ok) return streamedFileResponse(read.value);
      return refuse(read.error, read.error.code === "no-backup" ? 404 : 503);
    },
  }),
  defineRouteWithBody({
    id: "prepareRestore",
    method: "POST",
    path: "/v1/restore/prepare",
    role: "admin",
    summary: "Make the first boot wait for a backup and restore it, instead of creating a cluster",
    query: [{ name: "dryRun", type: "boolean", description: "if true, only check that the backup fits the machine" }],
    schema: prepareSchema,
    limitBytes: 4 * MAX_DOCUMENT_BODY_BYTES,
    run: (context) => runApiChangeExclusively(context.services, () => handlePrepare(context)),
  }),
  defineRouteWithBody({
    id: "planRehearsal",
    method: "POST",
    path: "/v1/restore/rehearsal-plan",
    role: "admin",
    summary: "Check that a backup can be rehearsed on this machine, before it is installed or gets the backup",
    schema: rehearsalSchema,
    limitBytes: 4 * MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body, header }): Promise<RouteResult<"planRehearsal">> {
      const inherited = readBackedUpSettings(body.backup);
      const document = parseFirstDocument(services, body.document, inherited);
      if (!document.ok) return document.error;
      const parse = (text: string, nowMs: number) =>
        parseNodeDocument(text, { nowMs, inherited, allowsFutureCa: true });
      const earlier = { backedUp: parseBackupDocument(body.backup), nowMs: services.host.clock.nowMs() };
      const { findings } = parseRestoredDocument(parse, body.document, earlier);
      if (hasErrors(findings)) return invalidDocumentProblem(findings);
      const preview = await previewRehearsal(services, body, document.value, readK0sConsentHeader({ header }));
      return preview.ok ? jsonResponse(200, preview.value) : refuse(preview.error);
    },
  }),
];

function parseFirstDocument(
  { state }: ApiServices,
  text: string,
  inherited?: InheritedSettings,
): Result<Document, ErrorResponse> {
  if (state.baseline.get() !== undefined)
    return err(problem(409, "the node is in service; use `cctl backup` and `cctl restore`", { reason: "in-service" }));
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
  if (document !== undefined) return ok(document);
  return err(invalidDocumentProblem(findings));
}

async function openDestinations(
  services: ApiServices,
  body: StoredBackupsBody,
): Promise<Result<readonly BackupDestination[], ErrorResponse>> {
  const { state, paths, version, repositories } = services;
  const document = parseFirstDocument(services, body.document);
  if (!document.ok) return document;
  if (repositories === undefined) return err(problem(409, "this machine is not a node", { reason: "not-a-node" }));
  const host = withPlannedFiles(services.host, body.secrets);
  return ok(await selectDestinationsBeforeFirstBoot({ ...repositories, host, state, paths, version }, document.value));
}

async function handlePrepare({
  services,
  body,
  isDryRun,
  note,
  header,
}: RouteContext<PrepareRestoreBody>): Promise<RouteResult<"prepareRestore">> {
  const { meta, operations } = services.state;
  const { backup } = body;
  const document = parseFirstDocument(services, body.document, readBackedUpSettings(backup));
  if (!document.ok) return document.error;
  const isAwaited = readAwaitedBackup(meta)?.sha256 === backup.sha256;
  // An earlier attempt may have left the data of another cluster, or of another backup.
  const hasOtherData = readRestoreRecord(meta) !== undefined || operations.hasStarted("k0s:install");
  if (!isAwaited && (hasOtherData || (await hasStarted(services)))) {
    const message =
      "the node has started its first boot without this backup; wait for its end, then run `cctl reset NODE`";
    return problem(409, message, { reason: "busy" });
  }
  const preview = await previewRestore(services, document.value, body, readK0sConsentHeader({ header }));
  if (!preview.ok) return refuse(preview.error);
  if (isDryRun) return jsonResponse(200, preview.value);
  const alone = refuseIfStaleControllersReachable(preview.value.former.filter(({ isAnswering }) => isAnswering));
  if (!alone.ok) return refuse(alone.error);
  writeAwaitedBackup(meta, { name: backup.name, sha256: backup.sha256, clusterId: backup.manifest.cluster.id });
  note(`waiting for ${backup.name}`);
  return jsonResponse(200, preview.value);
}

/** Bootstrap also runs while it only looks for a document. An operation that waits has already passed the hold. */
const hasStarted = async (services: ApiServices): Promise<boolean> =>
  services.state.operations.running() !== undefined ||
  (services.state.documents.latest() !== undefined && (await isProvisioning(services)));
