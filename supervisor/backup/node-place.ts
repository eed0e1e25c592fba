/** Another node as a place for backups. Each of the two shows the certificate of its API, and knows the other's fingerprint. */
import { z } from "zod";
import { type HttpCall, openConnection } from "../../lib/client/connection.ts";
import { streamResponse } from "../../lib/client/stream-response.ts";
import type { Document } from "../../config/document.ts";
import { STORE_PATH } from "../../api/backup.ts";
import { API_PORT } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { parseAddress } from "../../lib/core/node-address.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { readServerIdentity } from "../node/server-identity.ts";
import { ASK_TIMEOUT_MS, type BackupPorts, type Place, transferTimeoutMs } from "./model.ts";

type Receiver = NonNullable<NonNullable<Document["backup"]>["receiver"]>;
type Call = Omit<HttpCall, "idleTimeoutMs">;

const CONNECT_TIMEOUT_MS = 10_000;

const listSchema = z.object({ backups: z.array(z.object({ name: z.string(), sizeBytes: z.int() })) });
const refusalSchema = z.object({ error: z.string() });

export function nodePlace(ports: BackupPorts, receiver: Receiver): Place {
  const change = async (call: Call, timeoutMs: number): Promise<Result<void, AppError>> => {
    const answer = await ask(ports, receiver, call, timeoutMs);
    return answer.ok ? ok(undefined) : answer;
  };
  return {
    name: `node ${receiver.address}`,
    async list() {
      const answer = await ask(ports, receiver, { method: "GET", path: STORE_PATH }, ASK_TIMEOUT_MS);
      if (!answer.ok) return answer;
      const listed = listSchema.safeParse(parseJson(answer.value)).data;
      return listed === undefined ? fail("protocol", "its answer is no list of backups") : ok(listed.backups);
    },
    put(name, { sizeBytes, read }) {
      const headers = { "Content-Type": "application/octet-stream" };
      const body = { sizeBytes, chunks: read() };
      return change({ method: "PUT", path: `${STORE_PATH}/${name}`, headers, body }, transferTimeoutMs(sizeBytes));
    },
    get: (name, sizeBytes) =>
      streamResponse((onStream) =>
        ask(ports, receiver, { method: "GET", path: `${STORE_PATH}/${name}`, onStream }, transferTimeoutMs(sizeBytes)),
      ),
    remove: (name) => change({ method: "DELETE", path: `${STORE_PATH}/${name}` }, ASK_TIMEOUT_MS),
  };
}

/** The value is the body of a success. `timeoutMs` is for the whole call, however the other side trickles. */
async function ask(
  { host, paths }: BackupPorts,
  receiver: Receiver,
  call: Call,
  timeoutMs: number,
): Promise<Result<string, AppError>> {
  const address = parseAddress(receiver.address, API_PORT);
  if (!address.ok) return fail("backup-node", address.error);
  const own = await readServerIdentity(host, paths);
  if (!own.ok) {
    const hint = "it is made when the API first starts, so a node whose API was never on can't send";
    return fail(own.error.code, "this node has no key to show", { cause: own.error, hint });
  }
  const opened = await openConnection({
    address: address.value,
    fingerprint: receiver.fingerprint,
    credentials: { certificate: own.value.certificate, key: new Secret("the node's key", own.value.privateKey) },
    timeoutMs: CONNECT_TIMEOUT_MS,
    signal: AbortSignal.timeout(timeoutMs),
  });
  const answer = opened.ok
    ? await opened.value.call({
        ...call,
        headers: { ...call.headers, "User-Agent": "corium" },
        idleTimeoutMs: timeoutMs,
      })
    : opened;
  if (!answer.ok) return notReached(answer.error, timeoutMs);
  const { status, body } = answer.value;
  if (status < 300) return ok(body);
  if (status === 401) {
    const hint = `put the fingerprint ${own.value.fingerprint} among backupStore.senders of its document`;
    return fail("not-a-sender", "it keeps no backups for this node", { hint });
  }
  const said = refusalSchema.safeParse(parseJson(body)).data?.error.slice(0, 500) ?? "no reason given";
  // The receiver's own words name its limit. No backup is made that a receiver of this release would find too large.
  const hint = "the receiver runs an older release with a lower limit; upgrade it";
  return fail("backup-node", `it answers ${status}: ${said}`, status === 413 ? { hint } : {});
}

/** The connection's own hints are for somebody who sits at cctl. */
function notReached({ code, message, details = [] }: AppError, timeoutMs: number): Result<never, AppError> {
  if (code === "interrupted") return fail("unreachable", `it was not done within ${timeoutMs / 1000} s`);
  const hint =
    code === "wrong-peer"
      ? "if that node was reset or replaced, set backup.receiver.fingerprint to what `cctl pki show` lists for it"
      : "is that node on, with its API, and is backup.receiver.address its address?";
  return fail(code, message, { details, hint });
}
