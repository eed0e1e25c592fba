/** Logs in to a registry with the password that containerd has now, through the node's proxy and with its CAs. */
import type { Registry } from "../../config/document.ts";
import type { LoginAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host, HttpAnswer } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { readOutbound, readStoredPassword } from "./read.ts";
import { serverOf } from "./render-registries.ts";

const LIMITS = { timeoutMs: 15_000, maxBytes: 1_048_576 };

const unknown = (why: string): LoginAnswer => ({ verdict: "unknown", why });

export async function tryLogin(host: Pick<Host, "files" | "http">, registry: Registry): Promise<LoginAnswer> {
  const { user } = registry;
  const password = await readStoredPassword(host, `registries[${registry.host}].password`);
  if (user === undefined || password === undefined) return unknown("the node has no password for it");
  const outbound = await readOutbound(host);
  const trust = [outbound.trust, registry.ca].filter((pem) => pem !== undefined).join("\n");

  /** Another host than the one that was asked is sent no password, and has no say in where it goes. */
  async function ask(url: URL, login: { readonly basic?: Secret } = {}): Promise<Result<HttpAnswer, AppError>> {
    const answer = await host.http({
      ...outbound,
      ...(trust === "" ? {} : { trust }),
      ...LIMITS,
      ...login,
      url: url.href,
    });
    if (!answer.ok || new URL(answer.value.url).origin === url.origin) return answer;
    return fail("redirect", `${url.host} redirects to ${new URL(answer.value.url).host}`);
  }

  const base = new URL(`${serverOf(registry.host)}/v2/`);
  const first = await ask(base);
  if (!first.ok) return unknown(first.error.message);
  if (first.value.status !== 401)
    return unknown(`${base.host} answers ${first.value.status}, and asks for no password`);
  const door = doorOf(base, first.value.challenge ?? "", user);
  if (!door.ok) return unknown(door.error.message);
  const tried = await ask(door.value, { basic: new Secret(password.field, `${user}:${password.reveal()}`) });
  if (!tried.ok) return unknown(tried.error.message);
  const { status } = tried.value;
  if (status === 200) return { verdict: "accepted" };
  const why = `${door.value.host} answers ${status} to the login of '${user}'`;
  return { verdict: status === 401 || status === 403 ? "refused" : "unknown", why };
}

/** Where the password is wanted: at the registry itself, or at the token service that its challenge names (RFC 9110, 11.6.1). */
function doorOf(base: URL, challenge: string, user: string): Result<URL, AppError> {
  if (/^basic\b/i.test(challenge)) return ok(base);
  if (!/^bearer\b/i.test(challenge)) return fail("protocol", `${base.host} asks for neither a password nor a token`);
  const valueOf = (name: string): string | undefined =>
    new RegExp(`[ ,]${name}=(?:"([^"]*)"|([^ ,]+))`, "i").exec(challenge)?.slice(1).join("");
  const realm = URL.parse(valueOf("realm") ?? "");
  if (realm?.protocol !== "https:") return fail("protocol", `${base.host} names no token service with https`);
  const service = valueOf("service");
  if (service !== undefined) realm.searchParams.set("service", service);
  realm.searchParams.set("account", user);
  return ok(realm);
}
