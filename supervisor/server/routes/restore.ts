/**
 * Routes for restoring a backup. cctl decrypts the backup with the operator's key and uploads its content in chunks.
 */
import { z } from "zod";

import type { RestoreAnswer, UploadAnswer } from "../../../api/restore.ts";
import { readEtcdQuorum } from "../../../k0s/cluster/quorum.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { formatError } from "../../../lib/core/app-error.ts";
import { refuseIfStaleControllersReachable } from "../../../api/messages/stale-controllers.ts";
import { formatOperationBusyMessage } from "../../../state/model.ts";
import { isResetInProgress } from "../../node/lifecycle/reset-files.ts";
import { stageRestoreForFirstBoot } from "../../restore/before-first-boot.ts";
import { startInServiceRestore } from "../../restore/in-service.ts";
import { inspectAndPlanRestore } from "../../restore/inspect.ts";
import { toRestoreResponse } from "../../restore/plan.ts";
import { readFirstBootRestore, readRestoreProgress } from "../../restore/progress.ts";
import { acceptFirstBootDocument } from "../accept-document.ts";
import { bodyErrorResponse } from "../body.ts";
import { requireController } from "../controller.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { readVolumePlacement } from "../../volumes/placement-watch.ts";
import { jsonResponse, problem, type ErrorResponse } from "../problem.ts";
import { refuseIfCallerLockedOut } from "../address-filter.ts";
import { refuseIfRecoveryKeyMissing } from "../require-recovery-key.ts";
import { refuseIfRehearsal } from "../rehearsal-guard.ts";
import type { RouteResult } from "../reply.ts";
import { syncRevokedSshKeys } from "../../../apply/revoked-ssh-keys.ts";
import { refuseIfBackupRevokesCaller, revokeAndDisconnect } from "../revocations.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_BODY_BYTES, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";
import { VOLUMES_NOT_REQUESTED_WARNING } from "../../../api/messages/volume-restore.ts";
import { prepareVolumeRestore } from "../../volume-restore/first-boot.ts";
import { preferSchema, volumeKeysSchema } from "./volume-restore.ts";
import { type AwaitedBackup, readAwaitedBackup } from "../../../state/awaited.ts";
import { isAwaitedBackupMissing } from "../../restore/datastore/awaited.ts";
import type { RestoreService } from "../../restore/model.ts";
import type { UploadedBackup } from "../../restore/upload.ts";
import { readK0sConsentHeader } from "../k0s-consent.ts";

const MAX_CHUNK_BYTES = 8 * 1024 * 1024;

const restoreSchema = z.strictObject({
  sha256: z.string().meta({ description: "the SHA-256 hash of the whole uploaded archive" }),
  document: z.string().optional().meta({
    description:
      "the document to use instead of the one in the backup, on a machine that is waiting for its first document",
  }),
  volumes: volumeKeysSchema
    .optional()
    .meta({ description: "how a first boot restores the data of volumes; default: not at all" }),
  rehearse: z.boolean().optional().meta({
    description: "restores an isolated copy that cannot affect the original, on a machine without a document",
  }),
  prefer: preferSchema,
});
type RestoreRequestBody = z.output<typeof restoreSchema>;

export const RESTORE_ROUTES: readonly Route[] = [
  {
    id: "uploadRestore",
    method: "PUT",
    path: "/v1/restore/backup",
    role: "admin",
    summary: "Upload a chunk of the backup to restore; the node keeps the upload for 30 minutes",
    query: [
      {
        name: "offset",
        type: "integer",
        isRequired: true,
        description: "the number of bytes already uploaded; 0 starts a new upload",
      },
    ],
    bytes: "up to 8 MiB of the tar archive from a decrypted backup",
    run: handleUploadRestore,
  },
  {
    id: "getRestore",
    method: "GET",
    path: "/v1/restore",
    role: "readonly",
    summary: "Get whether workloads are running again after the last restore, and what is still missing",
    run: async ({ services, role }): Promise<RouteResult<"getRestore">> =>
      jsonResponse(200, {
        ...readRestoreProgress(services.state.meta),
        ...(role === "admin" && readFirstBootRestore(services.state)),
      }),
  },
  {
    id: "getQuorum",
    method: "GET",
    path: "/v1/restore/quorum",
    role: "admin",
    summary: "Check whether this controller's etcd has quorum, and which members respond; this can take a minute",
    run: handleGetQuorum,
  },
  defineRouteWithBody({
    id: "restore",
    method: "POST",
    path: "/v1/restore",
    role: "admin",
    summary: "Restore the uploaded backup, over the node's existing data or as its first boot",
    query: [
      {
        name: "dryRun",
        type: "boolean",
        description: "if true, report what would be lost and what must be powered off, without changing anything",
      },
    ],
    schema: restoreSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: (context) => runApiChangeExclusively(context.services, () => handleRestore(context)),
  }),
];

const liveSystemProblem = (): ErrorResponse =>
  problem(409, "cannot restore to a live system, which has no persistent state; install it first", { reason: "live" });

const toProblemResponse = (error: AppError): ErrorResponse =>
  problem(error.code.startsWith("backup-") ? 400 : 409, formatError(error), { reason: error.code });

async function handleGetQuorum({ services }: RouteContext): Promise<RouteResult<"getQuorum">> {
  const controller = requireController(services);
  if (!controller.ok) return controller.error;
  if (controller.value.document.storage.type !== "etcd") {
    const message = "this node uses SQLite, which has no quorum to lose; run `cctl status NODE` to find the problem";
    return problem(409, message, { reason: "last-controller" });
  }
  const quorum = await readEtcdQuorum(services.host);
  if (!quorum.ok) return toProblemResponse(quorum.error);
  const volumes = readVolumePlacement(services.state.meta);
  return jsonResponse(200, { ...quorum.value, ...(volumes && { volumes }) });
}

async function handleUploadRestore({
  services,
  query,
  requestContext,
}: RouteContext): Promise<RouteResult<"uploadRestore">> {
  if (services.restore === undefined) return liveSystemProblem();
  const offset = query.get("offset") ?? "";
  if (!/^\d{1,10}$/.test(offset)) return problem(400, "offset must be a number of bytes", { reason: "invalid-query" });
  const chunks: Uint8Array[] = [];
  const read = await requestContext.readBytes(MAX_CHUNK_BYTES, async (chunk) => chunks.push(chunk) > 0);
  if (!read.ok) return bodyErrorResponse(read.error, MAX_CHUNK_BYTES);
  const added = await services.restore.upload.add(Number(offset), Buffer.concat(chunks));
  return added.ok
    ? jsonResponse(200, { receivedBytes: added.value } satisfies UploadAnswer)
    : toProblemResponse(added.error);
}

async function handleRestore(context: RouteContext<RestoreRequestBody>): Promise<RouteResult<"restore">> {
  const { services, body, isDryRun, requester, note, requestContext } = context;
  const ports = services.restore;
  if (ports === undefined) return liveSystemProblem();
  const isRehearsal = body.rehearse === true;
  const rehearsing =
    isRehearsal && services.state.baseline.get() === undefined ? undefined : refuseIfRehearsal(services);
  if (rehearsing !== undefined) return rehearsing;
  const uploaded = ports.upload.whole(body.sha256);
  if (!uploaded.ok) return toProblemResponse(uploaded.error);
  const awaited = services.state.baseline.get() === undefined ? readAwaitedBackup(services.state.meta) : undefined;
  if (awaited !== undefined && !isRehearsal)
    return handleAwaitedBackup(context, { ports, awaited, uploaded: uploaded.value });
  const consent = readK0sConsentHeader(context);
  const planned = await inspectAndPlanRestore(ports, uploaded.value, body.document, {
    isRehearsal,
    consent,
    prefer: body.prefer,
  });
  if (!planned.ok) return toProblemResponse(planned.error);
  const lockedOut = refuseIfBackupRevokesCaller(context, planned.value.revoked);
  if (lockedOut !== undefined) return lockedOut;
  const { volumeScope: scope } = planned.value;
  const plan = toRestoreResponse(planned.value);
  const isDataLeftOut = plan.onto === "first-boot" && scope !== undefined && body.volumes === undefined;
  const description = isDataLeftOut ? { ...plan, warnings: [VOLUMES_NOT_REQUESTED_WARNING, ...plan.warnings] } : plan;
  if (description.onto === "first-boot") {
    const lockOut = refuseIfCallerLockedOut(
      planned.value.document,
      requestContext,
      "pass a document that includes it with --config",
    );
    if (lockOut !== undefined) return lockOut;
  }
  if (isDryRun) return jsonResponse(200, { status: "planned", ...description } satisfies RestoreAnswer);

  const staleControllerCheck = refuseIfStaleControllersReachable(planned.value.responding);
  if (!staleControllerCheck.ok) return toProblemResponse(staleControllerCheck.error);
  const refusal = (await refuseBusy(services)) ?? (await refuseIfRecoveryKeyMissing(services));
  if (refusal !== undefined) return refusal;
  const accepted = await uploaded.value.accept();
  if (!accepted.ok) return toProblemResponse(accepted.error);
  revokeAndDisconnect(services, planned.value.revoked);
  note(`the backup of ${description.backup.hostname} from ${description.backup.at}`);
  const restoring: RestoreAnswer = { status: "restoring", ...description };
  if (description.onto === "first-boot") {
    const { mode = "none", passwords = {}, prefer, promises } = body.volumes ?? {};
    const backup = { sha256: body.sha256, answer: restoring };
    ports.state.meta.remove("volume-rebind");
    if (scope === undefined) ports.state.meta.remove("volume-restore");
    const prepared = scope && (await prepareVolumeRestore(ports, { scope, mode, prefer, promises, backup }, passwords));
    const { rehearsal } = planned.value.restored;
    const restored = { ...planned.value.restored, ...(rehearsal && { rehearsal: { ...rehearsal, request: backup } }) };
    const staged =
      prepared?.ok === false ? prepared : await stageRestoreForFirstBoot(ports, { ...planned.value, restored });
    if (!staged.ok) return problem(503, formatError(staged.error), { reason: "not-written" });
    const { text, document } = planned.value;
    const saved = await acceptFirstBootDocument(services, {
      text,
      document,
      requester,
      origin: "apply",
      prefer: body.prefer,
    });
    return saved.ok ? jsonResponse(202, restoring) : saved.error;
  }
  const synced = await syncRevokedSshKeys(services);
  if (!synced.ok) ports.emit(formatError(synced.error));
  const started = startInServiceRestore(ports, planned.value, requester);
  if (started.kind === "busy") return problem(409, started.message, { reason: "busy", operation: started.operation });
  started.ended.catch((thrown: unknown) => ports.emit(`the restore was interrupted: ${String(thrown)}`));
  return jsonResponse(202, { ...restoring, operation: started.operation } satisfies RestoreAnswer);
}

/** Gives a waiting first boot its backup. It keeps the document, the disks and the volumes that were confirmed before. */
async function handleAwaitedBackup(
  context: RouteContext<RestoreRequestBody>,
  {
    ports,
    awaited,
    uploaded,
  }: { readonly ports: RestoreService; readonly awaited: AwaitedBackup; readonly uploaded: UploadedBackup },
): Promise<RouteResult<"restore">> {
  const { services, body, isDryRun, note } = context;
  const text = services.state.documents.latest()?.text;
  const isWaiting = (await services.bootstrap.settled()) === "waiting" && (await isAwaitedBackupMissing(ports));
  if (text === undefined || !isWaiting || body.sha256 !== awaited.sha256 || body.document !== undefined) {
    const message = `the node is part of a restore of ${awaited.name}; continue it with \`cctl cluster apply -f FILE --restore\`, or abandon it with \`cctl reset NODE\``;
    return problem(409, message, { reason: "busy" });
  }
  const planned = await inspectAndPlanRestore(ports, uploaded, text, { consent: readK0sConsentHeader(context) });
  if (!planned.ok) return toProblemResponse(planned.error);
  const lockedOut = refuseIfBackupRevokesCaller(context, planned.value.revoked);
  if (lockedOut !== undefined) return lockedOut;
  const description = toRestoreResponse(planned.value);
  if (isDryRun) return jsonResponse(200, { status: "planned", ...description } satisfies RestoreAnswer);
  const alone = refuseIfStaleControllersReachable(planned.value.responding);
  const accepted = alone.ok ? await uploaded.accept() : alone;
  if (!accepted.ok) return toProblemResponse(accepted.error);
  revokeAndDisconnect(services, planned.value.revoked);
  const staged = await stageRestoreForFirstBoot(ports, planned.value);
  if (!staged.ok) return problem(503, formatError(staged.error), { reason: "not-written" });
  note(`the backup of ${description.backup.hostname} from ${description.backup.at}`);
  return jsonResponse(202, { status: "restoring", ...description } satisfies RestoreAnswer);
}

async function refuseBusy({ host, paths, state, bootstrap }: ApiServices): Promise<ErrorResponse | undefined> {
  const isProvisioning = state.baseline.get() === undefined && (await bootstrap.settled()) === "running";
  const running = state.operations.running();
  if (running !== undefined) {
    const isWaiting = running.kind === "bootstrap" && (await bootstrap.state()) === "waiting";
    const message = isWaiting
      ? "the node has started its first boot and is waiting, as `cctl status` shows; run `cctl reset` on it first"
      : formatOperationBusyMessage(running);
    return problem(409, message, { reason: "busy", operation: running.id });
  }
  if (!isProvisioning && !(await isResetInProgress(host, paths))) return undefined;
  return problem(409, `the node is being ${isProvisioning ? "provisioned" : "reset"}; wait for that to finish`, {
    reason: "busy",
  });
}
