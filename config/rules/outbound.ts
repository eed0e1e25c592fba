import { proxyRegistryTrustMessages } from "../messages/outbound.ts";
import { checkLogin, checkSecretSource, definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

export function validateProxyConfig(context: ValidationRuleContext): void {
  const { proxy } = context.draft;
  if (proxy === undefined) return;
  if (!context.given(["proxy", "http"]) && !context.given(["proxy", "https"])) {
    context.report(["proxy", "https"], proxyRegistryTrustMessages.proxyMissing());
  }
  checkLogin(context, ["proxy"]);
}

export function validateUpsConfig(context: ValidationRuleContext): void {
  const { ups } = context.draft;
  // The schema already reports a missing user.
  if (ups === undefined || !context.given(["ups", "user"])) return;
  checkLogin(context, ["ups"]);
  checkSecretSource(context, ["ups", "passwordFrom"], ups.passwordFrom);
}

export function validateRegistriesConfig(context: ValidationRuleContext): void {
  const registries = definedEntriesWithIndex(context.draft.registries);
  const withUser = new Set(registries.flatMap(([, { host, user }]) => (user && host?.toLowerCase()) ?? []));
  const seen = new Set<string>();
  for (const [index, registry] of registries) {
    const path = ["registries", index];
    checkLogin(context, path);
    checkSecretSource(context, [...path, "passwordFrom"], registry.passwordFrom);
    for (const [at, mirror] of definedEntriesWithIndex(registry.mirrors)) {
      const { protocol, host } = new URL(mirror);
      if (protocol === "http:" && withUser.has(host)) {
        context.report([...path, "mirrors", at], proxyRegistryTrustMessages.plainMirror(host));
      }
    }
    const host = registry.host?.toLowerCase();
    if (host === undefined) continue;
    if (seen.has(host)) context.report([...path, "host"], proxyRegistryTrustMessages.duplicateHost(host));
    seen.add(host);
  }
  checkDockerHubAliases(context);
}

const DOCKER_HUB_ALIAS =
  /^(?:(?:(?:registry-1|registry|index|hub)\.docker\.io|(?:registry\.)?hub\.docker\.com)(?::443)?|docker\.io:443)$/;

/**
 * Warns about settings that are filed under another name of Docker Hub. containerd looks up the host in the image's
 * name, not the server that it contacts, and it rewrites `index.docker.io` in an image's name to `docker.io`.
 */
function checkDockerHubAliases(context: ValidationRuleContext): void {
  const registries = definedEntriesWithIndex(context.draft.registries);
  const [, hub] = registries.find(([, { host }]) => host?.toLowerCase() === "docker.io") ?? [];
  const hubMirrors = definedEntriesWithIndex(hub?.mirrors).map(([, mirror]) => new URL(mirror).host);
  for (const [index, registry] of registries) {
    const host = registry.host?.toLowerCase() ?? "";
    if (!DOCKER_HUB_ALIAS.test(host) || hubMirrors.includes(host.replace(/:443$/, ""))) continue;
    // An entry that repeats the settings of docker.io is meant for images that spell out the other name.
    const isRepeated = (["user", "mirrors", "ca"] as const).every(
      (field) => registry[field] === undefined || hub?.[field] !== undefined,
    );
    if (!isRepeated || host === "index.docker.io")
      context.report(["registries", index, "host"], proxyRegistryTrustMessages.dockerHubAlias(host));
  }
}
