import type { AppError } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { fail } from "../lib/core/app-error.ts";
import { ok } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { readCertificates } from "./certificate.ts";
import type { Document, Role, SecretSource } from "./document.ts";
import { isKey32 } from "./schema/wireguard.ts";
import { decodeJoinToken, NO_AUTHORITY, serverElsewhere } from "./token.ts";
import { getAt } from "./path.ts";
import { nameOf } from "./redact.ts";
import { SECRET_PATTERNS } from "./schema/table.ts";

/** Exactly one of inline and source. */
export interface SecretField {
  /** Its key wherever secrets are passed on, entries by name: `ha.authPass`, `wireguard[wg0].privateKeyFrom`. */
  readonly path: string;
  readonly inline?: Secret;
  readonly source?: SecretSource;
}

/**
 * Every secret of the document, in the schema's order. `<secret:PATH>` in a rendered file stands for the one with that path.
 * A key that the node makes itself (`generateKey`) is none of them, nor is the operator CA: that is public.
 */
export const secretFields = (document: Document): readonly SecretField[] => secretsIn(document, SECRET_KEYS, "");

/** What the schema calls `hidden: "always"`, key by key. Each has its source beside it, as `KEYFrom`. */
const SECRET_KEYS = SECRET_PATTERNS.map((pattern) => pattern.replaceAll("[]", "").split("."));

function secretsIn(block: unknown, patterns: readonly (readonly string[])[], prefix: string): readonly SecretField[] {
  return [...Map.groupBy(patterns, ([key = ""]) => key)].flatMap(([key, group]): readonly SecretField[] => {
    const [path, value] = [prefix + key, getAt(block, [key])];
    const below = group.map((keys) => keys.slice(1)).filter((keys) => keys.length > 0);
    if (below.length === 0) {
      if (typeof value === "string") return [{ path, inline: new Secret(path, value) }];
      const source = getAt(block, [`${key}From`]) as SecretSource | undefined;
      return source === undefined ? [] : [{ path: `${path}From`, source }];
    }
    if (!Array.isArray(value)) return secretsIn(value, below, `${path}.`);
    return value.flatMap((entry: unknown, index) =>
      secretsIn(entry, below, `${path}[${nameOf(path, entry) ?? index}].`),
    );
  });
}

/** Those that the document holds itself, by field path. */
export const inlineSecrets = (document: Document): ReadonlyMap<string, Secret> =>
  new Map(
    secretFields(document).flatMap(({ path, inline }) => (inline === undefined ? [] : [[path, inline] as const])),
  );

interface SecretContext {
  readonly role?: Role;
  readonly endpoint?: string;
  readonly nowMs: number;
}

/**
 * What the document's own rules say of an inline secret, said of one that came from a source. A value is a warning.
 */
export function checkResolvedSecret(
  path: string,
  secret: Secret,
  context: SecretContext,
): Result<string | undefined, AppError> {
  const text = secret.reveal().trim();
  const name = /(?:^|\.)([A-Za-z]+?)(?:From)?$/.exec(path)?.[1];
  if (text === "") return fail("secret-empty", `${path} is empty`);
  if (name === "authPass" && !/^[\x21-\x7e]{1,8}$/.test(text)) {
    return fail("secret-form", `${path} is not 1 to 8 printable ASCII characters without spaces`, {
      hint: "keepalived cuts the rest off",
    });
  }
  if ((name === "privateKey" || name === "presharedKey") && !isKey32(text)) {
    return fail("secret-form", `${path} is not base64 of 32 bytes`, {
      hint: "44 characters, as `wg genkey` prints it",
    });
  }
  return name === "token" ? checkToken(path, text, context) : ok(undefined);
}

const TOKEN_HINT = { hint: "the one line that `cctl join-token` prints" };

function checkToken(
  path: string,
  text: string,
  { role, endpoint, nowMs }: SecretContext,
): Result<string | undefined, AppError> {
  const token = decodeJoinToken(text);
  if ("why" in token) return fail("secret-form", `${path} is no k0s join token: ${token.why}`, TOKEN_HINT);
  const wanted = role === "worker" ? "worker" : "controller";
  if (role !== undefined && token.role !== wanted) {
    return fail("secret-role", `${path} holds a token for a ${token.role}, this node is a ${role}`, {
      hint: `make one with \`cctl join-token CONTROLLER --role ${wanted}\``,
    });
  }
  const [authority] = readCertificates(token.certificateAuthority ?? "");
  if (authority === undefined) {
    return fail("secret-form", `${path} is no k0s join token: ${NO_AUTHORITY}`, TOKEN_HINT);
  }
  if (authority.validToMs < nowMs) {
    const [until, now] = [authority.validToMs, nowMs].map((ms) => new Date(ms).toISOString().slice(0, 10));
    return fail("secret-expired", `the cluster CA in ${path} expired on ${until}, and the clock says ${now}`, {
      hint: "make a new token on a controller, or set the clock if that is wrong",
    });
  }
  const elsewhere = serverElsewhere(token, endpoint);
  return ok(elsewhere === undefined ? undefined : `${path}: ${elsewhere.message}; ${elsewhere.hint ?? ""}`);
}
