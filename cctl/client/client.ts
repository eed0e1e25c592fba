/**
 * The client for a node's API. It authenticates with the operator's certificate and verifies the node by its pinned
 * fingerprint.
 */
import { X509Certificate } from "node:crypto";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { limitStreamSize } from "../../lib/archive/stream.ts";
import type { ByteStream } from "../../lib/core/byte-stream.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { ApiPath, BodyAt, HttpMethod, OperationsWith, PathOf, ResponseAt } from "../../api/requests.ts";
import type { ErrorBody } from "../../api/wire.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import { formatTooLarge } from "../../lib/core/size.ts";
import {
  type NodeConnectOptions,
  type NodeHttpRequest,
  type NodeHttpResponse,
  lockedNodeError,
} from "../../lib/client/connection.ts";
import { PROBE_TIMEOUT_MS, SILENCE_LIMIT_MS } from "../../lib/client/liveness.ts";
import { streamHttpResponseBody } from "../../lib/client/stream-response.ts";
import type { ClientContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { createRevocationSyncHook } from "./send-revocations.ts";
import { fillNodeNameInResponse, fillNodeNameInJsonLine } from "../output/insert-node-name.ts";
import { type PinnedNode, formatNodeNameAndAddress, unknownNodeError, nodeNameOrAddress } from "../store/pins.ts";
import type { NodeAnswer } from "../../api/node.ts";
import { parseJson } from "../../lib/core/json.ts";

export const connectTimeoutMs = 10_000;
/** This timeout is long because an apply responds only after k0s is back up or the old files are restored. */
export const responseTimeoutMs = 1_800_000;

const expiryWarningMs = 14 * 86_400_000;

export interface ApiResponse<Json = unknown> {
  readonly status: number;
  readonly headers: ReadonlyMap<string, string>;
  /** The response body exactly as received. */
  readonly body: string;
  /** The parsed body. For text output, the node's name is filled into any cctl commands that it suggests. */
  readonly json: Json;
}

/** The outcome of a request. The table in api/routes.ts gives the type of the response. */
export type PendingResponse<Method extends HttpMethod, Path> = Promise<
  Result<ApiResponse<ResponseAt<Method, Path>>, AppError>
>;

type SendJson<Method extends HttpMethod> = <Path extends ApiPath<Method>>(
  path: Path,
  body: NoInfer<BodyAt<Method, Path>>,
  headers?: Readonly<Record<string, string>>,
) => PendingResponse<Method, Path>;

export interface NodeClient {
  /** The node's display label: its name, if known, and its address. */
  readonly label: string;
  /** The argument that selects this node on the command line: its name if that is unique, or else its address. */
  readonly name: string;
  readonly pin: PinnedNode;
  /** The fingerprint of the operator's client certificate, which the node records as the requester of an operation. */
  readonly own: string | undefined;
  readonly get: <Path extends ApiPath<"GET">>(path: Path) => PendingResponse<"GET", Path>;
  readonly post: SendJson<"POST">;
  readonly putJson: SendJson<"PUT">;
  /** Uploads raw bytes. Send a few MiB at a time, because sending data does not reset the idle timeout. */
  readonly put: <Path extends PathOf<OperationsWith<{ body: "bytes" }>>>(
    path: Path,
    bytes: Uint8Array,
  ) => PendingResponse<"PUT", Path>;
  /** Downloads a file as a stream. With a body, the request is a POST. */
  readonly download: <Path extends PathOf<OperationsWith<{ bytes: string }>>>(
    path: Path,
    limitBytes: number,
    body?: NoInfer<BodyAt<"POST", Path>>,
  ) => ByteStream;
  /** Streams an NDJSON response line by line. The node counts as unreachable after `idleTimeoutMs` without a line. */
  readonly stream: (
    path: PathOf<OperationsWith<{ lines: unknown }>>,
    onLine: (line: string) => void,
    idleTimeoutMs?: number,
    signal?: AbortSignal,
  ) => Promise<Result<ApiResponse, AppError>>;
}

export interface NodeClientOptions {
  readonly isUpgrading?: boolean;
  readonly tcpTimeoutMs?: number | undefined;
}

/**
 * Creates a client for a node name or address, and checks the operator's certificate. No request is sent yet. With
 * `isUpgrading`, the version skew check is skipped, because the version is about to change, and a 503 response to a GET
 * counts as unreachable, because the node is booting.
 */
export async function createNodeClient(
  context: ClientContext,
  node: string,
  { isUpgrading = false, tcpTimeoutMs }: NodeClientOptions = {},
): Promise<Result<NodeClient, AppError>> {
  const target = await context.store.resolve(node);
  if (!target.ok) return target;
  const { pinned } = target.value;
  const formattedAddress = formatNodeAddress(target.value.address);
  if (pinned === undefined) {
    const known = await context.store.nodes();
    const hint = `cctl enroll ${node}; if the node is already claimed with this CA: cctl trust ${node}`;
    return known.ok
      ? err(unknownNodeError(known.value, node, `${formattedAddress} is not in the local node list`, hint))
      : known;
  }
  const label = formatNodeNameAndAddress(pinned);
  const name = target.value.isNameShared ? pinned.address : nodeNameOrAddress(pinned);
  const credentials = await readCredentials(context);
  if (!credentials.ok) return credentials;
  const catchUp = createRevocationSyncHook(context, pinned, () =>
    createNodeClient(context, node, { isUpgrading: true }),
  );
  const call = async <Json>(
    request: NodeHttpRequest,
    signal = context.io.signal,
  ): Promise<Result<ApiResponse<Json>, AppError>> => {
    const caughtUp = await catchUp(request.path);
    if (!caughtUp.ok) return caughtUp;
    const sentAtMs = context.clock.monotonicMs();
    const opened = await context.openConnection({
      address: target.value.address,
      label,
      fingerprint: pinned.fingerprint,
      credentials: credentials.value,
      timeoutMs: connectTimeoutMs,
      tcpTimeoutMs,
      signal,
      onSilence: () =>
        context.notify(
          `${escapeControlChars(label)} is not responding; waiting up to ${SILENCE_LIMIT_MS / 60_000} min for it`,
        ),
      async hasRebooted() {
        const ageMs = context.clock.monotonicMs() - sentAtMs;
        const status = await call<NodeAnswer>(
          { method: "GET", path: "/v1/node", idleTimeoutMs: PROBE_TIMEOUT_MS },
          signal,
        );
        return status.ok ? status.value.json.health.uptimeSeconds * 1000 < ageMs : undefined;
      },
    });
    if (!opened.ok)
      return err(opened.error.code === "locked" ? lockedNodeError(label, name) : withAddressChangeHint(opened.error));
    const response = await opened.value.call(request);
    if (!response.ok) return { ok: false, error: explainInterruptedWrite(response.error, request, name) };
    const tooOld = await checkNodeRelease(name, request, response.value);
    if (!tooOld.ok) return tooOld;
    const parsed = parseResponse<Json>(context, name, response.value);
    const isBooting = isUpgrading && request.method === "GET" && response.value.status === 503;
    return !parsed.ok && isBooting ? { ok: false, error: { ...parsed.error, code: "unreachable" } } : parsed;
  };
  const get: NodeClient["get"] = (path) => call({ method: "GET", path, idleTimeoutMs: 60_000 });
  return ok({
    label,
    name,
    pin: pinned,
    own: fingerprintOfPem(credentials.value.certificate),
    get,
    put: (path, body) =>
      call({
        method: "PUT",
        path,
        headers: { "Content-Type": "application/octet-stream" },
        body,
        idleTimeoutMs: responseTimeoutMs,
      }),
    putJson: (path, body, headers = {}) =>
      call({ method: "PUT", path, headers, body: JSON.stringify(body), idleTimeoutMs: responseTimeoutMs }),
    download(path, limitBytes, json) {
      const request =
        json === undefined ? { method: "GET" as const } : { method: "POST" as const, body: JSON.stringify(json) };
      // The long timeout allows for the node having to fetch the file first.
      const body = streamHttpResponseBody((onStream) =>
        call({ ...request, path, onStream, idleTimeoutMs: responseTimeoutMs }),
      );
      return limitStreamSize(
        body,
        limitBytes,
        appError("protocol", formatTooLarge(`the file from ${label}`, undefined, limitBytes)),
      );
    },
    stream(path, onLine, idleTimeoutMs = responseTimeoutMs, signal = context.io.signal) {
      // The node's local name is inserted only into text output, and never into journal lines.
      const isVerbatim = context.output !== "text" || path.startsWith("/v1/logs");
      const named = (line: string): void => onLine(fillNodeNameInJsonLine(line, name));
      return call({ method: "GET", path, onLine: isVerbatim ? onLine : named, idleTimeoutMs }, signal);
    },
    async post(path, body, headers = {}) {
      if (!isUpgrading) {
        // A node of an incompatible version could misread a write, so check its version first with a harmless read.
        const health = await get("/v1/health");
        if (!health.ok) return health;
        const { findVersionSkewError: skewOf } = await import("./skew.ts");
        const skew = skewOf(version, health.value.headers.get("corium-version"));
        if (skew !== undefined) return { ok: false, error: skew };
      }
      return call({ method: "POST", path, headers, body: JSON.stringify(body), idleTimeoutMs: responseTimeoutMs });
    },
  });
}

/** Fails with `too-old` if the response shows that the node must be upgraded first. */
export async function checkNodeRelease(
  name: string,
  { method, path }: Pick<NodeHttpRequest, "method" | "path">,
  { status, headers, body }: NodeHttpResponse,
): Promise<Result<void, AppError>> {
  const nodeVersion = headers.get("corium-version") ?? version;
  if (nodeVersion === version) return ok(undefined);
  const { findTooOldError } = await import("./skew.ts");
  const [route, refusal] = [`${method} ${path.split("?")[0]}`, status < 400 ? "" : body];
  const error = findTooOldError(version, {
    name,
    version: nodeVersion,
    route,
    status,
    body: toErrorBody(parseJson(refusal)),
  });
  return error === undefined ? ok(undefined) : err({ ...error, ...(refusal && { refusal }) });
}

/** Adds a hint to connection errors that the node may have a new address, where its fingerprint still identifies it. */
export function withAddressChangeHint(
  error: AppError,
  moved = "if the node's address has changed, run cctl trust NEW-ADDRESS (the node keeps its name)",
): AppError {
  if (error.code !== "unreachable" && error.code !== "wrong-peer") return error;
  return { ...error, hint: error.hint === undefined ? moved : `${error.hint}\n  ${moved}` };
}

/** Explains that neither Ctrl-C nor a lost connection cancels a write request that was already sent. */
function explainInterruptedWrite(error: AppError, { method, path }: NodeHttpRequest, name: string): AppError {
  if (method === "GET" || path.includes("dryRun=true")) return error;
  if (error.code === "unreachable")
    return { ...error, details: [`the node may have received the request; check with \`cctl status ${name}\``] };
  if (error.code !== "interrupted") return error;
  return appError("interrupted", `stopped waiting; if ${name} received the request, it will still execute it`, {
    hint: `cctl status ${name}`,
  });
}

type Credentials = NonNullable<NodeConnectOptions["credentials"]>;

export async function readCredentials(context: ClientContext): Promise<Result<Credentials, AppError>> {
  const { store } = context;
  const certificate = await store.readText("certificate");
  if (!certificate.ok) return certificate;
  const key = await store.readKey("key");
  if (!key.ok) return key;
  if (certificate.value === undefined || key.value === undefined) {
    return fail("not-authorised", `no client certificate found in ${store.dir}`, {
      hint: "run `cctl pki init` to create a CA and a certificate, or `cctl pki issue` if you already have a CA",
    });
  }
  const checked = checkCertificateExpiry(context, certificate.value);
  return checked.ok ? ok({ certificate: certificate.value, key: key.value }) : checked;
}

/**
 * Checks the client certificate's expiry locally, because a node that rejects an expired certificate looks like a dead
 * node.
 */
function checkCertificateExpiry(context: ClientContext, pem: string): Result<void, AppError> {
  let expiresAtMs: number;
  try {
    expiresAtMs = Date.parse(new X509Certificate(pem).validTo);
  } catch {
    return fail("store", `${context.store.path("certificate")} is not a valid certificate`);
  }
  const leftMs = expiresAtMs - context.clock.nowMs();
  const day = new Date(expiresAtMs).toISOString().slice(0, 10);
  const hint = "run `cctl pki issue` to issue a new one (requires the CA key); the nodes need no change";
  if (leftMs <= 0) {
    const now = new Date(context.clock.nowMs()).toISOString().slice(0, 10);
    return fail("not-authorised", `your client certificate expired on ${day}; this machine's clock says ${now}`, {
      hint,
    });
  }
  if (leftMs < expiryWarningMs) context.notify(`warning: your client certificate expires on ${day}\n  hint: ${hint}`);
  return ok(undefined);
}

/** Parses a response. The pinned node is trusted to send the type that the route table declares. */
function parseResponse<Json>(
  context: ClientContext,
  nodeName: string,
  response: { status: number; headers: ReadonlyMap<string, string>; body: string },
): Result<ApiResponse<Json>, AppError> {
  let json: unknown;
  try {
    json = response.body === "" ? undefined : JSON.parse(response.body);
  } catch {
    if (/json/.test(response.headers.get("content-type") ?? "")) {
      return fail("protocol", `${nodeName} sent a response that is not valid JSON`);
    }
  }
  const named = response.body.includes("cctl ") ? fillNodeNameInResponse(json, nodeName) : json;
  if (response.status < 300) return ok({ ...response, json: (context.output === "text" ? named : json) as Json });
  const error = {
    ...errorFromResponse(nodeName, response.status, named),
    ...(response.body && { refusal: response.body }),
  };
  const { reason } = toErrorBody(json);
  if (reason !== "certificate-expired" && reason !== "ca-expired") return { ok: false, error };
  // The certificate is valid by the local clock, or the request would not have been sent. So one of the two clocks is
  // wrong.
  const now = new Date(context.clock.nowMs()).toISOString();
  const hint = `this machine's clock says ${now}; if that is correct, the node's clock is wrong`;
  return { ok: false, error: { ...error, hint } };
}

const toErrorBody = (json: unknown): Partial<ErrorBody> => (typeof json === "object" && json !== null ? json : {});

/** Converts an error response to an AppError with the node's name, its message, each refused change and any hints. */
export function errorFromResponse(nodeName: string, status: number, json: unknown): AppError {
  const body = toErrorBody(json);
  const code = status === 401 || status === 403 ? "not-authorised" : (body.reason ?? `http-${status}`);
  const problems = (body.problems ?? []).map((finding: Finding) => formatFinding(finding));
  const fields = (body.refused?.fields ?? []).map(
    ({ path, old, new: wanted, class: kind, hint }) =>
      `${escapeControlChars(path)}: ${formatFieldValue(old)} → ${formatFieldValue(wanted)} (${kind})${hint === undefined ? "" : `\n  hint: ${escapeControlChars(hint)}`}`,
  );
  const removed = (body.refused?.removed ?? []).map(
    ({ path, hint }) => `${escapeControlChars(path)}: was removed\n  hint: ${escapeControlChars(hint)}`,
  );
  const differing = (body.differences ?? []).map(({ message, diff = "" }) =>
    [message, ...diff.split("\n").filter((line) => line !== "")].map((line) => escapeControlChars(line)).join("\n    "),
  );
  const details = [...problems, ...fields, ...new Set(removed), ...differing].flatMap((text) => text.split("\n"));
  if (body.operation !== undefined) details.push(`operation: ${escapeControlChars(body.operation)}`);
  return appError(
    code,
    `${nodeName}: ${indentMessage(body.error ?? `request failed with HTTP status ${status} and no error message`)}`,
    details.length > 0 ? { details } : {},
  );
}

/** Indents the continuation lines of a node's message, which may span several lines (such as the end of a journal). */
function indentMessage(text: string): string {
  return escapeControlChars(text, "line-feeds").replaceAll("\n", "\n  ");
}

function formatFieldValue(value: unknown): string {
  return value === undefined ? "absent" : JSON.stringify(value);
}
