import { rootCertificates } from "node:tls";

import type { AppError } from "../core/app-error.ts";
import { appError } from "../core/app-error.ts";
import type { Http, HttpAnswer, HttpRequest } from "../core/ports.ts";
import type { Result } from "../core/result.ts";
import { err, ok } from "../core/result.ts";
import { proxyFor } from "./http-proxy.ts";

const MAX_REDIRECTS = 5;

/** Verification is never switched off globally: `isPinned` does so for one request whose hash the caller checks. */
export const realHttp: Http = async (request) => {
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), request.timeoutMs);
  const { take } = request;
  const heard: HttpRequest["take"] = async (...given) => {
    timer.refresh();
    return (await take?.(...given)) === true;
  };
  try {
    return await follow(take === undefined ? request : { ...request, take: heard }, late.signal);
  } finally {
    clearTimeout(timer);
  }
};

async function follow(request: HttpRequest, signal: AbortSignal): ReturnType<Http> {
  let url: URL;
  try {
    url = new URL(request.url);
  } catch {
    return err(appError("protocol", "the address is not a URL"));
  }
  const origin = url.origin;
  for (let hop = 0; hop <= MAX_REDIRECTS; hop += 1) {
    if (url.protocol !== "https:" && !(url.protocol === "http:" && request.isPinned === true)) {
      const code = hop === 0 ? "protocol" : "redirect";
      return err(
        appError(code, `${shown(url)} is not https`, { hint: "serve it over https or pin it by its SHA-256" }),
      );
    }
    const answer = await fetchOnce(url, request, url.origin === origin, signal);
    if (!answer.ok) return answer;
    const { location, ...rest } = answer.value;
    if (location === undefined || request.post !== undefined) return ok({ ...rest, url: url.href });
    try {
      url = new URL(location, url);
    } catch {
      return err(appError("redirect", `${shown(url)} redirects to something that is not a URL`));
    }
  }
  return err(appError("redirect", `${shown(url)} redirects more than ${MAX_REDIRECTS} times`));
}

interface Answer extends Omit<HttpAnswer, "url"> {
  readonly location?: string;
}

async function fetchOnce(
  url: URL,
  request: HttpRequest,
  isSameOrigin: boolean,
  signal: AbortSignal,
): Promise<Result<Answer, AppError>> {
  const headers = new Headers(isSameOrigin ? request.headers : {});
  headers.set("accept-encoding", "identity");
  const { range } = request;
  if (range !== undefined) headers.set("range", `bytes=${range.offset}-${range.offset + range.length - 1}`);
  if (request.bearer !== undefined && isSameOrigin) headers.set("authorization", `Bearer ${request.bearer.reveal()}`);
  if (request.basic !== undefined && isSameOrigin)
    headers.set("authorization", `Basic ${Buffer.from(request.basic.reveal()).toString("base64")}`);
  const [method, type] = request.isPatch === true ? ["PATCH", "merge-patch+json"] : ["POST", "json"];
  if (request.post !== undefined) headers.set("content-type", `application/${type}`);
  const proxy = request.proxy && proxyFor(url, request.proxy);
  try {
    const response = await fetch(url, {
      ...(request.proxy && { proxy: proxy ?? false }),
      ...(request.post === undefined ? {} : { method, body: request.post }),
      headers,
      redirect: "manual",
      keepalive: false,
      signal,
      tls:
        request.isPinned === true
          ? { rejectUnauthorized: false }
          : {
              rejectUnauthorized: true,
              ...(request.trust === undefined
                ? {}
                : { ca: request.isTrustAlone === true ? [request.trust] : [...rootCertificates, request.trust] }),
              ...(request.identity === undefined || !isSameOrigin
                ? {}
                : { cert: request.identity.certificate, key: request.identity.privateKey.reveal() }),
            },
    });
    if (proxy !== undefined && response.status === 407) return err(proxyRefuses(url, proxy, 407));
    const location = response.headers.get("location");
    if (response.status >= 300 && response.status < 400 && response.status !== 304 && location !== null) {
      await response.body?.cancel();
      return ok({ status: response.status, body: new Uint8Array(), location });
    }
    const body = await readCapped(response, request);
    if (body === undefined) {
      return err(appError("too-large", `${shown(url)} is larger than ${request.maxBytes} bytes`));
    }
    const challenge = response.headers.get("www-authenticate");
    return ok({ status: response.status, body, ...(challenge === null ? {} : { challenge }) });
  } catch (thrown) {
    return err(fetchError(url, thrown, proxy));
  }
}

/** Undefined where there is more than `maxBytes`. */
export async function readCapped(
  response: Response,
  { maxBytes, take }: Pick<HttpRequest, "maxBytes" | "take">,
): Promise<Uint8Array | undefined> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  // The limit is that of a file which is not held in memory.
  if (take !== undefined && !response.ok)
    return response.body?.cancel().then(() => new Uint8Array()) ?? new Uint8Array();
  for await (const chunk of response.body ?? []) {
    size += chunk.length;
    if (size > maxBytes) return undefined;
    if (take === undefined) chunks.push(chunk);
    else if (!(await take(chunk, { status: response.status, before: size - chunk.length }))) break;
  }
  return new Uint8Array(Buffer.concat(chunks));
}

/** Without user, password and query: they may be secrets. */
const shown = (url: URL): string => `${url.protocol}//${url.host}${url.pathname}`;

/** Time may mend what a proxy could not reach, but not what it does not allow. */
function proxyRefuses(url: URL, proxy: string, status: number): AppError {
  const who = `the proxy ${new URL(proxy).host}`;
  if (status !== 407)
    return appError(status >= 500 ? "refused" : "protocol", `${who} answers ${status} for ${shown(url)}`);
  return appError("protocol", `${who} wants another user or password`, { hint: "see proxy.user and proxy.password" });
}

/** What `fetch` threw. Through a proxy it may be the fault of either, so both are named. */
export function fetchError(url: URL, thrown: unknown, proxy?: string): AppError {
  const error = errorByCode(url, thrown);
  if (proxy === undefined) return error;
  // A tunnel that was not opened.
  if (thrown instanceof Error && "status" in thrown) return proxyRefuses(url, proxy, Number(thrown.status));
  return { ...error, message: `${error.message} (through the proxy ${new URL(proxy).host})` };
}

/** By Bun's and the system's codes. */
function errorByCode(url: URL, thrown: unknown): AppError {
  const code = thrown instanceof Error && "code" in thrown ? String(thrown.code) : "";
  const name = thrown instanceof Error ? thrown.name : "";
  const where = shown(url);
  if (name === "TimeoutError" || name === "AbortError") return appError("timeout", `${where} did not answer in time`);
  if (/NOT_YET_VALID/.test(code)) {
    return appError("tls-not-yet-valid", `the certificate of ${where} is not valid yet`, { hint: "check the clock" });
  }
  if (/HAS_EXPIRED/.test(code)) return appError("tls-expired", `the certificate of ${where} has expired`);
  if (/CERT|ISSUER|SIGNATURE|SELF_SIGNED|VERIFY|TLS|SSL|ALTNAME|HOSTNAME|CRL|PATH_LENGTH|INVALID_CA/.test(code)) {
    return appError("tls", `the certificate of ${where} is not trusted (${code})`);
  }
  if (/ENOTFOUND|EAI_AGAIN|DNS/i.test(code)) return appError("dns", `no address is known for ${url.hostname}`);
  // Bun says FailedToOpenSocket for a name that does not resolve and ConnectionRefused for most else.
  if (code === "FailedToOpenSocket") return appError("dns", `${url.hostname} can't be reached or has no address`);
  if (/EHOSTUNREACH|ENETUNREACH/.test(code)) {
    return appError("refused", `${where} can't be reached: it is off, or there is no way to it`);
  }
  if (/ConnectionRefused|ECONNREFUSED/.test(code)) return appError("refused", `${where} refused the connection`);
  if (/Timeout|ETIMEDOUT/.test(code)) return appError("timeout", `${where} did not answer in time`);
  return appError("protocol", `${where} could not be fetched${code === "" ? "" : ` (${code})`}`);
}
