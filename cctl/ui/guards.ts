/** Who is let in: the browser that opened the link file, from the page itself. docs/ui.md says what each guard is for. */
import { timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Random } from "../../lib/core/ports.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { KEY_HEADER } from "./model.ts";

export const LOOPBACK = "127.0.0.1";

export const guardHeaders = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "referrer-policy": "same-origin",
  "cache-control": "no-store",
} as const;

export interface Guards {
  readonly origin: string;
  /** With the token that is good now, behind `#`, which a browser sends to nobody. */
  readonly link: () => string;
  readonly isOwnHost: (headers: IncomingHttpHeaders) => boolean;
  readonly isOwnOrigin: (headers: IncomingHttpHeaders) => boolean;
  /** Spends the token; the link has another one afterwards. */
  readonly admit: (token: string) => { readonly cookie: string; readonly key: string } | undefined;
  readonly hasSession: (headers: IncomingHttpHeaders) => boolean;
}

const isSame = (given: string, secret: string): boolean =>
  timingSafeEqual(Buffer.from(sha256Of(given)), Buffer.from(sha256Of(secret)));

/**
 * A browser sends a cookie to every port of its host, so any other local server may learn it. A session therefore has a
 * second half, the key, which the page keeps in the storage of its origin, and an origin includes the port.
 */
export function createGuards(port: number, random: Random): Guards {
  const secret = (): string => Buffer.from(random.bytes(32)).toString("base64url");
  const { origin, host } = new URL(`http://${LOOPBACK}:${port}`);
  const cookie = `cctl-ui-${port}=${secret()}`;
  const key = secret();
  let token = secret();
  return {
    origin,
    link: () => `${origin}/#token=${token}`,
    isOwnHost: (headers) => headers.host === host,
    isOwnOrigin: (headers) => headers.origin === origin,
    admit(given) {
      if (!isSame(given, token)) return undefined;
      token = secret();
      return { cookie: `${cookie}; Path=/; HttpOnly; SameSite=Strict`, key };
    },
    hasSession: (headers) =>
      (headers.cookie ?? "").split(";").some((each) => isSame(each.trim(), cookie)) &&
      isSame(String(headers[KEY_HEADER]), key),
  };
}
