/** The head of a request. No `Request` of the runtime: making and collecting one costs more than most answers do. */
export interface Asked {
  readonly method: string;
  /** As a URL has it: dots resolved, and still percent-encoded. */
  readonly path: string;
  readonly query: Query;
  /** By a name in small letters; those that came several times, with commas between them. */
  readonly header: (name: string) => string | undefined;
}

export type Query = Pick<URLSearchParams, "get" | "getAll" | "has" | "keys">;

const NO_QUERY: Query = new URLSearchParams();
/** A URL would change nothing in it. */
const PLAIN = /^(?:\/[\w-]+)+$/;
/** The Host header is never believed: it may be empty or anybody's. */
const ORIGIN = "http://node";

/** `headers`: name, value, name, value, … Undefined where the target is no URL. */
export function askedOf(method: string, target: string, headers: readonly string[]): Asked | undefined {
  function header(name: string): string | undefined {
    const values = headers.filter((_, at) => at % 2 === 1 && headers[at - 1]?.toLowerCase() === name);
    return values.length === 0 ? undefined : values.join(", ");
  }
  if (PLAIN.test(target)) return { method, path: target, query: NO_QUERY, header };
  // `//x` would be read as a host.
  const url = URL.parse(target.startsWith("/") ? `${ORIGIN}/${target.replace(/^\/+/, "")}` : target, ORIGIN);
  return url === null ? undefined : { method, path: withPlainLetters(url.pathname), query: url.searchParams, header };
}

/** RFC 3986, section 6.2.2.2: `%61` is `a`. A segment of dots is gone by then, also an encoded one. */
const withPlainLetters = (path: string): string =>
  path.replaceAll(/%[2-7][\da-f]/gi, (code) => /[\w.~-]/.exec(decodeURIComponent(code))?.[0] ?? code);
