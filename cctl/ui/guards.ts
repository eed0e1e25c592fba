/**
 * Access control for `cctl ui`: only the browser that opened the link file gets in, and only from the page itself.
 * docs/adr/0740-the-page.md explains each guard.
 */
import { timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { RandomSource } from "../../lib/core/ports.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { UI_SESSION_KEY_HEADER } from "./model.ts";

export const UI_LOOPBACK_ADDRESS = "127.0.0.1";

export const uiSecurityHeaders = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "referrer-policy": "same-origin",
  "cache-control": "no-store",
} as const;

export interface UiAccessGuards {
  readonly origin: string;
  /**
   * Returns the login link with the current token. The token is in the URL fragment, which a browser never sends to a
   * server.
   */
  readonly link: () => string;
  readonly isOwnHost: (headers: IncomingHttpHeaders) => boolean;
  readonly isOwnOrigin: (headers: IncomingHttpHeaders) => boolean;
  /** Exchanges a one-time token for a session, and replaces the token with a new one. */
  readonly admit: (token: string) => { readonly cookie: string; readonly key: string } | undefined;
  readonly hasSession: (headers: IncomingHttpHeaders) => boolean;
}

const secretsMatch = (presented: string, secret: string): boolean =>
  timingSafeEqual(Buffer.from(sha256Of(presented)), Buffer.from(sha256Of(secret)));

/**
 * Creates the access guards for a `cctl ui` server. A browser sends a cookie to every port of its host, so other local
 * servers may learn it. A session therefore also needs a key, which the page keeps in storage that is scoped to its
 * origin, including the port.
 */
export function createUiAccessGuards(port: number, random: RandomSource): UiAccessGuards {
  const secret = (): string => Buffer.from(random.bytes(32)).toString("base64url");
  const { origin, host } = new URL(`http://${UI_LOOPBACK_ADDRESS}:${port}`);
  const cookie = `cctl-ui-${port}=${secret()}`;
  const key = secret();
  let token = secret();
  return {
    origin,
    link: () => `${origin}/#token=${token}`,
    isOwnHost: (headers) => headers.host === host,
    isOwnOrigin: (headers) => headers.origin === origin,
    admit(presented) {
      if (!secretsMatch(presented, token)) return undefined;
      token = secret();
      return { cookie: `${cookie}; Path=/; HttpOnly; SameSite=Strict`, key };
    },
    hasSession: (headers) =>
      (headers.cookie ?? "").split(";").some((each) => secretsMatch(each.trim(), cookie)) &&
      secretsMatch(String(headers[UI_SESSION_KEY_HEADER]), key),
  };
}
