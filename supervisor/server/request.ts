/** Turns the request line and headers from node:http into a `Request`. The body is read through `RequestContext`. */

/** The Host header is never used, because the client controls it and it may be empty. */
const ORIGIN = "http://node";

/** `rawHeaders` alternates names and values. Returns undefined if the method, the target or a header is invalid. */
export function rawHttpToFetchRequest(
  method: string,
  target: string,
  rawHeaders: readonly string[] = [],
): Request | undefined {
  // `//x` would be read as a host.
  const url = URL.parse(target.startsWith("/") ? `${ORIGIN}/${target.replace(/^\/+/, "")}` : target, ORIGIN);
  if (url === null) return undefined;
  try {
    const headers = new Headers();
    for (let at = 0; at < rawHeaders.length; at += 2) headers.append(rawHeaders[at] ?? "", rawHeaders[at + 1] ?? "");
    const request = new Request(`${ORIGIN}${decodeUnreserved(url.pathname)}${url.search}`, { method, headers });
    // Bun turns a method that it does not know into GET.
    return request.method === method ? request : undefined;
  } catch {
    return undefined;
  }
}

export const getRequestPath = (request: Request): string => new URL(request.url).pathname;

/** Decodes `%61` to `a` (RFC 3986, section 6.2.2.2). Dot segments, even encoded ones, have been removed by then. */
const decodeUnreserved = (path: string): string =>
  path.replaceAll(/%[2-7][\da-f]/gi, (code) => /[\w.~-]/.exec(decodeURIComponent(code))?.[0] ?? code);
