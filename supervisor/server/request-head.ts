/** The method, path, query and headers of a request. */
export interface RequestHead {
  readonly method: string;
  /** The path with dot segments resolved, still percent-encoded. */
  readonly path: string;
  readonly query: QueryParameters;
  /** Returns a header by its lowercase name. Repeated headers are joined with commas. */
  readonly header: (name: string) => string | undefined;
}

export type QueryParameters = Pick<URLSearchParams, "get" | "getAll" | "has" | "keys">;

const NO_QUERY: QueryParameters = new URLSearchParams();
/** Matches paths that URL parsing would leave unchanged. */
const SIMPLE_PATH = /^(?:\/[\w-]+)+$/;
/** The Host header is never used, because the client controls it and it may be empty. */
const ORIGIN = "http://node";

/** `headers` alternates names and values. Returns undefined if the target is not a valid URL. */
export function parseRequestHead(method: string, target: string, headers: readonly string[]): RequestHead | undefined {
  function header(name: string): string | undefined {
    const values = headers.filter((_, at) => at % 2 === 1 && headers[at - 1]?.toLowerCase() === name);
    return values.length === 0 ? undefined : values.join(", ");
  }
  if (SIMPLE_PATH.test(target)) return { method, path: target, query: NO_QUERY, header };
  // `//x` would be read as a host.
  const url = URL.parse(target.startsWith("/") ? `${ORIGIN}/${target.replace(/^\/+/, "")}` : target, ORIGIN);
  return url === null ? undefined : { method, path: decodeUnreserved(url.pathname), query: url.searchParams, header };
}

/** Decodes `%61` to `a` (RFC 3986, section 6.2.2.2). Dot segments, even encoded ones, have been removed by then. */
const decodeUnreserved = (path: string): string =>
  path.replaceAll(/%[2-7][\da-f]/gi, (code) => /[\w.~-]/.exec(decodeURIComponent(code))?.[0] ?? code);
