/** Tests a registry login with the password that containerd currently has, using the node's proxy and CAs. */
import type { RegistrySpec } from "../../config/document.ts";
import type { LoginAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host, HttpClientResponse } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { readOutboundSettings, readOutboundPassword } from "./read.ts";
import { registryServerUrl } from "../../render/outbound/render-registries.ts";

const LIMITS = { timeoutMs: 15_000, maxBytes: 1_048_576 };

const unknown = (why: string): LoginAnswer => ({ verdict: "unknown", why });

export async function testRegistryLogin(
  host: Pick<Host, "files" | "http">,
  registry: RegistrySpec,
): Promise<LoginAnswer> {
  const { user } = registry;
  const password = await readOutboundPassword(host, `registries[${registry.host}].password`);
  if (user === undefined || password === undefined) return unknown("the node has no password for this registry");
  const outbound = await readOutboundSettings(host);
  const trust = [outbound.trust, registry.ca].filter((pem) => pem !== undefined).join("\n");

  /**
   * A redirect to another origin is an error: that host gets no password and may not decide where the password is sent.
   */
  async function send(
    url: URL,
    login: { readonly basic?: Secret } = {},
  ): Promise<Result<HttpClientResponse, AppError>> {
    const response = await host.http({
      ...outbound,
      ...(trust === "" ? {} : { trust }),
      ...LIMITS,
      ...login,
      url: url.href,
    });
    if (!response.ok || new URL(response.value.url).origin === url.origin) return response;
    return fail("redirect", `${url.host} redirects to ${new URL(response.value.url).host}`);
  }

  const base = new URL(`${registryServerUrl(registry.host)}/v2/`);
  const first = await send(base);
  if (!first.ok) return unknown(first.error.message);
  if (first.value.status !== 401)
    return unknown(`${base.host} responded with HTTP status ${first.value.status} without asking for a password`);
  const loginUrl = findLoginUrl(base, first.value.challenge ?? "", user);
  if (!loginUrl.ok) return unknown(loginUrl.error.message);
  const loginResponse = await send(loginUrl.value, {
    basic: new Secret(password.field, `${user}:${password.reveal()}`),
  });
  if (!loginResponse.ok) return unknown(loginResponse.error.message);
  const { status } = loginResponse.value;
  if (status === 200) return { verdict: "accepted" };
  const why = `${loginUrl.value.host} responded with HTTP status ${status} to the login as '${user}'`;
  return { verdict: status === 401 || status === 403 ? "refused" : "unknown", why };
}

/**
 * Returns the URL to send the password to: the registry itself, or the token service that its challenge names (RFC
 * 9110, 11.6.1).
 */
function findLoginUrl(base: URL, challenge: string, user: string): Result<URL, AppError> {
  if (/^basic\b/i.test(challenge)) return ok(base);
  if (!/^bearer\b/i.test(challenge))
    return fail("protocol", `${base.host} offers neither Basic nor Bearer authentication`);
  const valueOf = (name: string): string | undefined =>
    new RegExp(`[ ,]${name}=(?:"([^"]*)"|([^ ,]+))`, "i").exec(challenge)?.slice(1).join("");
  const realm = URL.parse(valueOf("realm") ?? "");
  if (realm?.protocol !== "https:") return fail("protocol", `${base.host} did not specify an HTTPS token service`);
  const service = valueOf("service");
  if (service !== undefined) realm.searchParams.set("service", service);
  realm.searchParams.set("account", user);
  return ok(realm);
}
