/** Handles one browser request: checks the security guards, then serves a static file, a call or a live feed. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { escapeControlChars } from "../output/printable.ts";
import { uiStaticAssets } from "./assets.ts";
import type { UiBackend } from "./calls.ts";
import { type UiAccessGuards, uiSecurityHeaders } from "./guards.ts";
import type { UiLogFeedLine, UiErrorBody } from "./model.ts";

/** A document is at most 1 MiB, and JSON escaping may double its size. */
const MAX_BODY_BYTES = 2 * 1024 * 1024;
/**
 * If the page reads a feed more slowly than the node writes it, the connection is closed at this backlog and the page
 * reconnects.
 */
const MAX_UNREAD_BYTES = 8 * 1024 * 1024;

export interface UiServerContext {
  readonly guards: UiAccessGuards;
  readonly backend: UiBackend;
  /** Called after a one-time login token has been used. */
  readonly onAdmitted: () => Promise<unknown>;
}

export async function handleUiRequest(
  server: UiServerContext,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { guards, backend } = server;
  const { headers, method, url = "" } = request;
  const refuse = (status: number, problem: string): void =>
    sendJsonResponse(response, status, { problem } satisfies UiErrorBody);
  if (!guards.isOwnHost(headers)) return refuse(403, `this page is only available at ${guards.origin}`);
  if (method === "GET") {
    const asset = uiStaticAssets.get(url);
    if (asset === undefined) return refuse(404, "page not found");
    return void writeHeaders(response, 200, asset.type).end(asset.text);
  }
  if (method !== "POST") return refuse(405, "method not allowed; use GET or POST");
  if (!guards.isOwnOrigin(headers)) return refuse(403, "requests from other origins are not allowed");
  if (url !== "/session" && !guards.hasSession(headers)) return refuse(401, "this browser is not logged in");
  const text = await readBody(request);
  if (text === undefined) return refuse(413, "request too large: a document must be at most 1 MiB");
  const body = parseJson(text);
  if (url === "/session") {
    const session = typeof body === "string" ? guards.admit(body) : undefined;
    if (session === undefined) return refuse(401, "this login link was already used or belongs to another session");
    await server.onAdmitted();
    return sendJsonResponse(response.setHeader("set-cookie", session.cookie), 200, session.key);
  }
  const disconnected = new AbortController();
  response.on("close", () => disconnected.abort());
  if (url === "/feed") return feed(backend, body, response, disconnected.signal);
  const result = await backend.call(url.replace(/^\/call\//, ""), body, disconnected.signal);
  if (result.ok) return sendJsonResponse(response, 200, result.value);
  sendJsonResponse(response, HTTP_STATUS_BY_ERROR.get(result.error.code) ?? 409, problemOf(result.error));
}

const HTTP_STATUS_BY_ERROR = new Map([
  ["usage", 400],
  ["not-authorised", 403],
  ["not-offered", 404],
]);

async function feed(
  backend: UiBackend,
  request: unknown,
  response: ServerResponse,
  disconnected: AbortSignal,
): Promise<void> {
  writeHeaders(response, 200, "application/x-ndjson").flushHeaders();
  const write = (line: UiLogFeedLine | UiErrorBody): void => {
    if (response.writableLength > MAX_UNREAD_BYTES) response.destroy();
    else if (!disconnected.aborted) response.write(`${JSON.stringify(line)}\n`);
  };
  const result = await backend.feed(request, write, disconnected);
  if (!result.ok) write(problemOf(result.error));
  response.end();
}

const problemOf = (error: AppError): UiErrorBody => ({ problem: escapeControlChars(formatError(error), "line-feeds") });

const writeHeaders = (response: ServerResponse, status: number, type: string): ServerResponse =>
  response.writeHead(status, { ...uiSecurityHeaders, "content-type": `${type}; charset=utf-8` });

export function sendJsonResponse(response: ServerResponse, status: number, value: unknown): void {
  writeHeaders(response, status, "application/json").end(JSON.stringify(value));
}

/**
 * Reads the request body, or returns undefined if it is too large. The excess is read and discarded, because otherwise
 * the browser would not see the error.
 */
async function readBody(request: IncomingMessage): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size <= MAX_BODY_BYTES) chunks.push(chunk);
  }
  return size > MAX_BODY_BYTES ? undefined : Buffer.concat(chunks).toString("utf8");
}
