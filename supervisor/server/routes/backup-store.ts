/** All that another node may do here, if the document names it among `backupStore.senders`. */
import { STORE_PATH } from "../../../api/backup.ts";
import { type AppError, appError, fail } from "../../../lib/core/app-error.ts";
import { type ByteStream, StreamError } from "../../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { giveBack, hasStore, judgeName, noTransfers, receive, senderPlace } from "../../backup/store.ts";
import type { Transfers, Visit } from "../../backup/store.ts";
import type { Wire } from "../http-server.ts";
import type { Answer } from "../outgoing.ts";
import { type FailureStatus, json, problem, type Problem, sentence } from "../problem.ts";
import type { SenderContext, SenderRoute } from "../route.ts";
import { runningDocument } from "../controller.ts";
import type { ApiServices } from "../services.ts";
import { streamedFile } from "../streamed-file.ts";

export const SENDER_ROUTES: readonly SenderRoute[] = [
  {
    id: "listKeptBackups",
    method: "GET",
    path: STORE_PATH,
    role: "sender",
    summary: "the backups that are kept here for the node that asks",
    run: visiting(async ({ ports, document, sender }) => {
      const listed = await senderPlace(ports, document, sender).list();
      return listed.ok ? ok(json(200, { backups: listed.value })) : listed;
    }),
  },
  {
    id: "keepBackup",
    method: "PUT",
    path: `${STORE_PATH}/:name`,
    role: "sender",
    summary: "keep one more of them",
    bytes: "a backup of at most 5 GiB, with Content-Length",
    run: visiting(async (visit, name, { header, wire }) => {
      const sizeBytes = Number(header("content-length"));
      if (!(sizeBytes > 0)) return fail("body", "say by Content-Length how large the backup is");
      const kept = await receive(visit, name, { sizeBytes, chunks: readBackup(wire, sizeBytes) });
      return kept.ok ? ok(json(200, { name, sizeBytes })) : kept;
    }),
  },
  {
    id: "getKeptBackup",
    method: "GET",
    path: `${STORE_PATH}/:name`,
    role: "sender",
    summary: "one of them, as it was sent",
    refuses: { 404: "there is no such backup" },
    run: visiting(async (visit, name, { wire }) => {
      const bytes = await giveBack(visit, name, wire.signal());
      return bytes.ok ? ok(streamedFile(bytes.value)) : bytes;
    }),
  },
  {
    id: "removeKeptBackup",
    method: "DELETE",
    path: `${STORE_PATH}/:name`,
    role: "sender",
    summary: "remove one of them",
    refuses: { 404: "there is no such backup" },
    run: visiting(async ({ ports, document, sender }, name) => {
      const place = senderPlace(ports, document, sender);
      // Refuses a folder whose disk is away.
      const listed = await place.list();
      const removed = listed.ok ? await place.remove(name) : listed;
      return removed.ok ? ok(json(200, { name })) : removed;
    }),
  },
];

/** Any other is the receiver's trouble: 503. */
const STATUS: Readonly<Record<string, FailureStatus>> = {
  "backup-name": 400,
  body: 400,
  "not-a-sender": 401,
  "no-backup": 404,
  "backup-count": 409,
  "backup-too-large": 413,
  busy: 429,
};

const transfersOf = new WeakMap<ApiServices, Transfers>();

function visiting<A extends Answer<unknown, unknown>>(
  work: (visit: Visit, name: string, context: SenderContext) => Promise<Result<A, AppError>>,
): (context: SenderContext) => Promise<A | Problem> {
  return async (context) => {
    const { services, params, sender } = context;
    const [ports, document] = [services.backups, runningDocument(services)];
    if (ports === undefined || !hasStore(document)) {
      return problem(409, "this is no installed node", { reason: "not-a-node" });
    }
    const transfers = transfersOf.getOrInsertComputed(services, noTransfers);
    const { name } = params;
    const named = name === undefined ? ok(undefined) : judgeName(name);
    const visit = { ports, document, sender, transfers };
    const done = named.ok ? await work(visit, name ?? "", context) : named;
    if (done.ok) return done.value;
    return problem(STATUS[done.error.code] ?? 503, sentence(done.error), { reason: done.error.code });
  };
}

/** Yields the request's body no faster than it is consumed, and fails unless all of it came from a sender that is still allowed. */
async function* readBackup(wire: Wire, sizeBytes: number): ByteStream {
  let arrival = Promise.withResolvers<Uint8Array | undefined>();
  let demand = Promise.withResolvers<boolean>();
  let receivedBytes = 0;
  const reading = wire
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
    throw new StreamError(appError("body", "the backup did not arrive whole"));
  }
  if (wire.recheck().kind !== "sender") {
    throw new StreamError(appError("not-a-sender", "this sender was taken out meanwhile"));
  }
}
