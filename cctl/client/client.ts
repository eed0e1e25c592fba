/** Calls of the API, with the operator's certificate, to a node that is known by its fingerprint. */
import { X509Certificate } from "node:crypto";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { capped } from "../../lib/archive/stream.ts";
import type { ByteStream } from "../../lib/core/byte-stream.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { ErrorBody } from "../../api/wire.ts";
import { formatAddress } from "../../lib/core/node-address.ts";
import { type HttpCall, openConnection } from "../../lib/client/connection.ts";
import { streamResponse } from "../../lib/client/stream-response.ts";
import type { Context } from "../cli/context.ts";
import { jsonPrintable, printable } from "../output/printable.ts";
import { catchingUp } from "./send-revocations.ts";
import { answerWithOwnName, lineWithOwnName } from "./own-name.ts";
import { labelOf, notKnown, typedAs } from "../store/pins.ts";

export const connectTimeoutMs = 10_000;
/** An apply answers only when k0s is back, or when the old files are. */
export const answerTimeoutMs = 1_800_000;

const warnBeforeMs = 14 * 86_400_000;

export interface ApiAnswer {
  readonly status: number;
  readonly headers: ReadonlyMap<string, string>;
  /** Verbatim. */
  readonly body: string;
  /** For text, the commands that it suggests have the node's name in them. */
  readonly json: unknown;
}

export interface Client {
  /** As it is shown: the node's name when it is known, and its address. */
  readonly label: string;
  /** As it is typed: its name, or else its address. */
  readonly name: string;
  /** Fingerprint of the certificate that it comes with: by it the node knows who asked for what. */
  readonly own: string | undefined;
  readonly get: (path: string) => Promise<Result<ApiAnswer, AppError>>;
  readonly post: (
    path: string,
    body: unknown,
    headers?: Readonly<Record<string, string>>,
  ) => Promise<Result<ApiAnswer, AppError>>;
  /** Bytes, not JSON; a few MiB at a time, since sending does not count as a sign of the node's life. */
  readonly put: (path: string, bytes: Uint8Array) => Promise<Result<ApiAnswer, AppError>>;
  /** GET of a file, as a stream. */
  readonly download: (path: string, limitBytes: number) => ByteStream;
  /** GET of NDJSON, line by line. After `idleTimeoutMs` without one the node counts as unreachable. */
  readonly stream: (
    path: string,
    onLine: (line: string) => void,
    idleTimeoutMs?: number,
  ) => Promise<Result<ApiAnswer, AppError>>;
}

/**
 * Resolves the address or name, reads and checks the certificate. Nothing is sent yet. `isUpgrading`: the node may be of any
 * version, since that is what is to change, and one that answers a GET with 503 is booting, which counts as unreachable.
 */
export async function clientFor(
  context: Context,
  node: string,
  { isUpgrading = false } = {},
): Promise<Result<Client, AppError>> {
  const target = await context.store.resolve(node);
  if (!target.ok) return target;
  const { pinned } = target.value;
  const where = formatAddress(target.value.address);
  if (pinned === undefined) {
    const known = await context.store.nodes();
    const hint = `cctl enroll ${node}; if it was claimed with this CA already: cctl trust ${node}`;
    return known.ok ? err(notKnown(known.value, node, `${where} was not enrolled from here`, hint)) : known;
  }
  const label = labelOf(pinned);
  const name = typedAs(pinned);
  const credentials = await readCredentials(context);
  if (!credentials.ok) return credentials;
  const catchUp = catchingUp(context, pinned, (quiet) => clientFor(quiet, node, { isUpgrading: true }));
  const call = async (request: HttpCall): Promise<Result<ApiAnswer, AppError>> => {
    const caughtUp = await catchUp(request.path);
    if (!caughtUp.ok) return caughtUp;
    const opened = await openConnection({
      address: target.value.address,
      label,
      fingerprint: pinned.fingerprint,
      credentials: credentials.value,
      timeoutMs: connectTimeoutMs,
      signal: context.io.signal,
    });
    if (!opened.ok) return { ok: false, error: withNewAddress(opened.error) };
    const answer = await opened.value.call(request);
    if (!answer.ok) return { ok: false, error: withWhatGoesOn(answer.error, request, name) };
    const judged = judge(context, name, answer.value);
    const isBooting = isUpgrading && request.method === "GET" && answer.value.status === 503;
    return !judged.ok && isBooting ? { ok: false, error: { ...judged.error, code: "unreachable" } } : judged;
  };
  const get: Client["get"] = (path) => call({ method: "GET", path, idleTimeoutMs: 60_000 });
  return ok({
    label,
    name,
    own: fingerprintOfPem(credentials.value.certificate),
    get,
    put: (path, body) =>
      call({
        method: "PUT",
        path,
        headers: { "Content-Type": "application/octet-stream" },
        body,
        idleTimeoutMs: answerTimeoutMs,
      }),
    download(path, limitBytes) {
      // The node may have to fetch it first.
      const body = streamResponse((onStream) =>
        call({ method: "GET", path, onStream, idleTimeoutMs: answerTimeoutMs }),
      );
      return capped(body, limitBytes, appError("protocol", `the file that ${label} sends is larger than it may be`));
    },
    stream(path, onLine, idleTimeoutMs = answerTimeoutMs) {
      // A journal is shown as it was written.
      const isVerbatim = context.output !== "text" || path.startsWith("/v1/logs");
      const named = (line: string): void => onLine(lineWithOwnName(line, name));
      return call({ method: "GET", path, onLine: isVerbatim ? onLine : named, idleTimeoutMs });
    },
    async post(path, body, headers = {}) {
      if (!isUpgrading) {
        // What a node of another time makes of a write is anybody's guess; reading its version harms nothing.
        const health = await get("/v1/health");
        if (!health.ok) return health;
        const { skewOf } = await import("./skew.ts");
        const skew = skewOf(version, health.value.headers.get("corium-version"));
        if (skew !== undefined) return { ok: false, error: skew };
      }
      return call({ method: "POST", path, headers, body: JSON.stringify(body), idleTimeoutMs: answerTimeoutMs });
    },
  });
}

/** Adds the hint for a node that has moved: it is known by the same fingerprint elsewhere. */
function withNewAddress(error: AppError): AppError {
  if (error.code !== "unreachable" && error.code !== "wrong-peer") return error;
  const moved = "if the node has another address now: cctl trust NEW-ADDRESS, and it keeps its name";
  return { ...error, hint: error.hint === undefined ? moved : `${error.hint}\n  ${moved}` };
}

/** Ctrl-C takes back no request that was sent. */
function withWhatGoesOn(error: AppError, { method, path }: HttpCall, name: string): AppError {
  if (error.code !== "interrupted" || method === "GET" || path.includes("dryRun=true")) return error;
  return appError("interrupted", `no longer waiting; if ${name} has got the request, it goes on with it`, {
    hint: `cctl status ${name}`,
  });
}

type Credentials = NonNullable<Parameters<typeof openConnection>[0]["credentials"]>;

async function readCredentials(context: Context): Promise<Result<Credentials, AppError>> {
  const { store } = context;
  const certificate = await store.readText("certificate");
  if (!certificate.ok) return certificate;
  const key = await store.readKey("key");
  if (!key.ok) return key;
  if (certificate.value === undefined || key.value === undefined) {
    return fail("not-authorised", `there is no client certificate in ${store.dir}`, {
      hint: "cctl pki init makes a CA and one; cctl pki issue makes one from the CA that is there",
    });
  }
  const checked = checkLifetime(context, certificate.value);
  return checked.ok ? ok({ certificate: certificate.value, key: key.value }) : checked;
}

/** A node that refuses an expired certificate looks like a dead node; so it is said here, before. */
function checkLifetime(context: Context, pem: string): Result<void, AppError> {
  let endsAtMs: number;
  try {
    endsAtMs = Date.parse(new X509Certificate(pem).validTo);
  } catch {
    return fail("store", `${context.store.path("certificate")} is no certificate`);
  }
  const leftMs = endsAtMs - context.clock.nowMs();
  const day = new Date(endsAtMs).toISOString().slice(0, 10);
  const hint = "cctl pki issue makes a new one, with the CA key; nodes need not be told";
  if (leftMs <= 0) {
    const now = new Date(context.clock.nowMs()).toISOString().slice(0, 10);
    return fail("not-authorised", `your client certificate expired on ${day}; this machine's clock says ${now}`, {
      hint,
    });
  }
  if (leftMs < warnBeforeMs)
    context.io.err(`cctl: warning: your client certificate expires on ${day}\n  hint: ${hint}\n`);
  return ok(undefined);
}

function judge(
  context: Context,
  where: string,
  answer: { status: number; headers: ReadonlyMap<string, string>; body: string },
): Result<ApiAnswer, AppError> {
  let json: unknown;
  try {
    json = answer.body === "" ? undefined : JSON.parse(answer.body);
  } catch {
    if (/json/.test(answer.headers.get("content-type") ?? "")) {
      return fail("protocol", `${where} answered something that is no JSON`);
    }
  }
  const named = answer.body.includes("cctl ") ? answerWithOwnName(json, where) : json;
  if (answer.status < 300) return ok({ ...answer, json: context.output === "text" ? named : json });
  if (context.output === "json" && answer.body !== "") context.io.out(`${jsonPrintable(answer.body.trimEnd())}\n`);
  const error = refusal(where, answer.status, named);
  const reason = typeof json === "object" && json !== null && "reason" in json ? json.reason : undefined;
  if (reason !== "certificate-expired" && reason !== "ca-expired") return { ok: false, error };
  // Here it is valid, or nothing would have been sent.
  const now = new Date(context.clock.nowMs()).toISOString();
  const hint = `this machine's clock says ${now}: unless that is wrong, the node's is`;
  return { ok: false, error: { ...error, hint } };
}

/** The node's own sentence behind its name, everything it refuses, and what to do. */
export function refusal(where: string, status: number, json: unknown): AppError {
  const body: Partial<ErrorBody> = typeof json === "object" && json !== null ? json : {};
  const code = status === 401 || status === 403 ? "not-authorised" : (body.reason ?? `http-${status}`);
  const problems = (body.problems ?? []).map((finding: Finding) => formatFinding(finding));
  const fields = (body.refused?.fields ?? []).map(
    ({ path, old, new: wanted, class: kind, hint }) =>
      `${printable(path)}: ${shown(old)} → ${shown(wanted)} (${kind})${hint === undefined ? "" : `\n  hint: ${printable(hint)}`}`,
  );
  const removed = (body.refused?.removed ?? []).map(
    ({ path, hint }) => `${printable(path)}: is gone\n  hint: ${printable(hint)}`,
  );
  const differing = (body.differences ?? []).map(({ message, diff = "" }) =>
    [message, ...diff.split("\n").filter((line) => line !== "")].map((line) => printable(line)).join("\n    "),
  );
  const details = [...problems, ...fields, ...removed, ...differing].flatMap((text) => text.split("\n"));
  if (body.operation !== undefined) details.push(`operation: ${printable(body.operation)}`);
  return appError(
    code,
    `${where}: ${indented(body.error ?? `it answers ${status}, and gives no reason`)}`,
    details.length === 0 ? {} : { details },
  );
}

/** A node may say several lines (the end of a journal); they stay below its own words. */
function indented(text: string): string {
  return printable(text, "line-feeds").replaceAll("\n", "\n  ");
}

function shown(value: unknown): string {
  return value === undefined ? "absent" : JSON.stringify(value);
}
