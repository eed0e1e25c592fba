/** The only routes that another node may call, and only if the document lists it in `backupStore.senders`. */
import { BACKUP_STORE_ROUTE } from "../../../api/backup.ts";
import { type AppError, appError, fail } from "../../../lib/core/app-error.ts";
import { type ByteStream, StreamError } from "../../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import {
  streamBackupToOriginNode,
  hasBackupStore,
  validateBackupFileName,
  createBackupTransferTracker,
  receiveBackupFromSender,
  openReceivedBackupDirectory,
} from "../../backup/store.ts";
import type { ActiveBackupTransfers, BackupStoreRequestContext } from "../../backup/store.ts";
import type { RequestContext } from "../http-server.ts";
import type { SuccessResponse } from "../response.ts";
import { type HttpErrorStatus, jsonResponse, problem, type ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { BackupSenderContext, BackupStoreUploaderRoute } from "../route.ts";
import { readRunningDocument } from "../controller.ts";
import type { ApiServices } from "../services.ts";
import { streamedFileResponse } from "../streamed-file.ts";

export const BACKUP_STORE_UPLOADER_ROUTES: readonly BackupStoreUploaderRoute[] = [
  {
    id: "listKeptBackups",
    method: "GET",
    path: BACKUP_STORE_ROUTE,
    role: "sender",
    summary: "List the backups stored here for the calling node",
    run: senderHandler(async ({ ports, document, sender }) => {
      const listed = await openReceivedBackupDirectory(ports, document, sender).list();
      return listed.ok ? ok(jsonResponse(200, { backups: listed.value })) : listed;
    }),
  },
  {
    id: "keepBackup",
    method: "PUT",
    path: `${BACKUP_STORE_ROUTE}/:name`,
    role: "sender",
    summary: "Store a backup for the calling node",
    bytes: "a backup of at most 5 GiB, with Content-Length",
    run: senderHandler(async (visit, name, { header, requestContext }) => {
      const sizeBytes = Number(header("content-length"));
      if (!(sizeBytes > 0)) return fail("body", "the Content-Length header must give the size of the backup");
      const kept = await receiveBackupFromSender(visit, name, {
        sizeBytes,
        chunks: readBackup(requestContext, sizeBytes),
      });
      return kept.ok ? ok(jsonResponse(200, { name, sizeBytes })) : kept;
    }),
  },
  {
    id: "getKeptBackup",
    method: "GET",
    path: `${BACKUP_STORE_ROUTE}/:name`,
    role: "sender",
    summary: "Download a backup stored for the calling node",
    refuses: { 404: "backup not found" },
    run: senderHandler(async (visit, name, { requestContext }) => {
      const bytes = await streamBackupToOriginNode(visit, name, requestContext.signal());
      return bytes.ok ? ok(streamedFileResponse(bytes.value)) : bytes;
    }),
  },
  {
    id: "removeKeptBackup",
    method: "DELETE",
    path: `${BACKUP_STORE_ROUTE}/:name`,
    role: "sender",
    summary: "Delete a backup stored for the calling node",
    refuses: { 404: "backup not found" },
    run: senderHandler(async ({ ports, document, sender }, name) => {
      const destination = openReceivedBackupDirectory(ports, document, sender);
      // Listing first fails if the directory's disk is not mounted.
      const listed = await destination.list();
      const removed = listed.ok ? await destination.remove(name) : listed;
      return removed.ok ? ok(jsonResponse(200, { name })) : removed;
    }),
  },
];

/** Any other error is the receiving node's fault and gives 503. */
const STATUS_BY_ERROR_CODE: Readonly<Record<string, HttpErrorStatus>> = {
  "backup-name": 400,
  body: 400,
  "not-a-sender": 401,
  "no-backup": 404,
  "backup-count": 409,
  "backup-too-large": 413,
  busy: 429,
};

const transfersByServices = new WeakMap<ApiServices, ActiveBackupTransfers>();

function senderHandler<A extends SuccessResponse<unknown, unknown>>(
  work: (visit: BackupStoreRequestContext, name: string, context: BackupSenderContext) => Promise<Result<A, AppError>>,
): (context: BackupSenderContext) => Promise<A | ErrorResponse> {
  return async (context) => {
    const { services, params, sender } = context;
    const [ports, document] = [services.backups, readRunningDocument(services)];
    if (ports === undefined || !hasBackupStore(document)) {
      return problem(409, "this machine is not an installed node", { reason: "not-a-node" });
    }
    const transfers = transfersByServices.getOrInsertComputed(services, createBackupTransferTracker);
    const { name } = params;
    const nameCheck = name === undefined ? ok(undefined) : validateBackupFileName(name);
    const visit = { ports, document, sender, transfers };
    const result = nameCheck.ok ? await work(visit, name ?? "", context) : nameCheck;
    if (result.ok) return result.value;
    return problem(STATUS_BY_ERROR_CODE[result.error.code] ?? 503, formatErrorForResponse(result.error), {
      reason: result.error.code,
    });
  };
}

/** Yields the request's body no faster than it is consumed, and fails unless all of it came from a sender that is still allowed. */
async function* readBackup(requestContext: RequestContext, sizeBytes: number): ByteStream {
  let arrival = Promise.withResolvers<Uint8Array | undefined>();
  let demand = Promise.withResolvers<boolean>();
  let receivedBytes = 0;
  const reading = requestContext
    .readBytes(sizeBytes, (chunk) => {
      arrival.resolve(chunk);
      return demand.promise;
    })
    .finally(() => arrival.resolve(undefined));
  try {
    for (let chunk = await arrival.promise; chunk !== undefined; chunk = await arrival.promise) {
      receivedBytes += chunk.length;
      yield chunk;
      const waiting = demand;
      [arrival, demand] = [Promise.withResolvers(), Promise.withResolvers()];
      waiting.resolve(true);
    }
  } finally {
    demand.resolve(false);
  }
  if (!(await reading).ok || receivedBytes < sizeBytes) {
    throw new StreamError(appError("body", "the backup upload is incomplete"));
  }
  if (requestContext.recheck().kind !== "sender") {
    throw new StreamError(
      appError("not-a-sender", "the sending node was removed from backupStore.senders during the upload"),
    );
  }
}
