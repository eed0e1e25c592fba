/**
 * Uses another node as a backup destination. Both nodes present their API certificate and check the other's
 * fingerprint.
 */
import { z } from "zod";
import { type NodeHttpRequest, openNodeConnection } from "../../lib/client/connection.ts";
import { streamHttpResponseBody } from "../../lib/client/stream-response.ts";
import type { Document } from "../../config/document.ts";
import { BACKUP_STORE_ROUTE } from "../../api/backup.ts";
import { API_PORT } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { parseNodeAddress } from "../../lib/core/node-address.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { readServerIdentity } from "../node/identity/server-identity.ts";
import {
  REMOTE_BACKUP_REQUEST_TIMEOUT_MS,
  type BackupDependencies,
  type BackupDestination,
  backupTransferTimeoutMs,
} from "./model.ts";

type Receiver = NonNullable<NonNullable<Document["backup"]>["receiver"]>;
type Call = Omit<NodeHttpRequest, "idleTimeoutMs">;

const CONNECT_TIMEOUT_MS = 10_000;

const listSchema = z.object({ backups: z.array(z.object({ name: z.string(), sizeBytes: z.int() })) });
const errorBodySchema = z.object({ error: z.string() });

export function createPeerBackupDestination(ports: BackupDependencies, receiver: Receiver): BackupDestination {
  const sendChange = async (call: Call, timeoutMs: number): Promise<Result<void, AppError>> => {
    const response = await requestReceiver(ports, receiver, call, timeoutMs);
    return response.ok ? ok(undefined) : response;
  };
  return {
    name: `node ${receiver.address}`,
    async list() {
      const response = await requestReceiver(
        ports,
        receiver,
        { method: "GET", path: BACKUP_STORE_ROUTE },
        REMOTE_BACKUP_REQUEST_TIMEOUT_MS,
      );
      if (!response.ok) return response;
      const listed = listSchema.safeParse(parseJson(response.value)).data;
      return listed === undefined
        ? fail("protocol", "the receiver's response is not a valid list of backups")
        : ok(listed.backups);
    },
    put(name, { sizeBytes, read }) {
      const headers = { "Content-Type": "application/octet-stream" };
      const body = { sizeBytes, chunks: read() };
      return sendChange(
        { method: "PUT", path: `${BACKUP_STORE_ROUTE}/${name}`, headers, body },
        backupTransferTimeoutMs(sizeBytes),
      );
    },
    get: (name, sizeBytes) =>
      streamHttpResponseBody((onStream) =>
        requestReceiver(
          ports,
          receiver,
          { method: "GET", path: `${BACKUP_STORE_ROUTE}/${name}`, onStream },
          backupTransferTimeoutMs(sizeBytes),
        ),
      ),
    remove: (name) =>
      sendChange({ method: "DELETE", path: `${BACKUP_STORE_ROUTE}/${name}` }, REMOTE_BACKUP_REQUEST_TIMEOUT_MS),
  };
}

/**
 * Sends a request to the receiving node and returns the body of a successful response. `timeoutMs` limits the whole
 * request, even if the receiver keeps sending data slowly.
 */
async function requestReceiver(
  { host, paths }: BackupDependencies,
  receiver: Receiver,
  call: Call,
  timeoutMs: number,
): Promise<Result<string, AppError>> {
  const address = parseNodeAddress(receiver.address, API_PORT);
  if (!address.ok) return fail("backup-node", address.error);
  const identity = await readServerIdentity(host, paths);
  if (!identity.ok) {
    const hint =
      "the key is created when the API first starts, so a node whose API was never enabled cannot send backups";
    return fail(
      identity.error.code,
      "failed to read this node's API key, which authenticates it to the backup receiver",
      { cause: identity.error, hint },
    );
  }
  const connection = await openNodeConnection({
    address: address.value,
    fingerprint: receiver.fingerprint,
    credentials: {
      certificate: identity.value.certificate,
      key: new Secret("the node's key", identity.value.privateKey),
    },
    timeoutMs: CONNECT_TIMEOUT_MS,
    signal: AbortSignal.timeout(timeoutMs),
  });
  const response = connection.ok
    ? await connection.value.call({
        ...call,
        headers: { ...call.headers, "User-Agent": "corium" },
        idleTimeoutMs: timeoutMs,
      })
    : connection;
  if (!response.ok) return unreachableFailure(response.error, timeoutMs);
  const { status, body } = response.value;
  if (status < 300) return ok(body);
  if (status === 401) {
    const hint = `add the fingerprint ${identity.value.fingerprint} to backupStore.senders in the receiver's document`;
    return fail("not-a-sender", "the receiver does not accept backups from this node", { hint });
  }
  const reason = errorBodySchema.safeParse(parseJson(body)).data?.error.slice(0, 500) ?? "no reason given";
  return fail("backup-node", `the receiver responded with HTTP ${status}: ${reason}`);
}

/** Replaces the hint of a connection error, because the default hints are written for cctl users. */
function unreachableFailure({ code, message, details = [] }: AppError, timeoutMs: number): Result<never, AppError> {
  if (code === "interrupted")
    return fail("unreachable", `the request to the backup receiver timed out after ${timeoutMs / 1000} s`);
  const hint =
    code === "wrong-peer"
      ? "if the receiver was reset or replaced, set backup.receiver.fingerprint to the fingerprint that `cctl pki show` lists for it"
      : "check that the receiver is running with its API enabled and that backup.receiver.address is correct";
  return fail(code, message, { details, hint });
}
