import { isIpv6LinkLocal, parseIp } from "../ip.ts";
import { networkValidationMessages } from "../messages/links.ts";
import { type DocumentFieldPath, getValueAtPath } from "../path.ts";
import { findDocumentFieldPatterns } from "../schema/table.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** The fields that name a host to connect to, as an address, `[address]:port` or a URL. `[]` stands for every entry. */
const SERVER_FIELDS = [
  ...findDocumentFieldPatterns(({ pattern }) => /\.(?:url|endpoint)$/.test(pattern)),
  "backup.receiver.address",
  "dns.servers[]",
  "logs.upload",
  "proxy.http",
  "proxy.https",
  "registries[].mirrors[]",
  "time.servers[]",
  "ups.server",
].map((pattern) => pattern.split(/\.|(?=\[)/));

/**
 * Warns about servers with an IPv6 link-local address. Such an address needs an interface, which these fields cannot
 * name. IPv4 link-local addresses are routed like any other, and some clouds serve DNS and NTP on them.
 */
export function checkLinkLocalServers(context: ValidationRuleContext): void {
  function check(value: unknown, path: DocumentFieldPath, [key, ...rest]: readonly string[]): void {
    if (value === undefined) return;
    if (key === "[]") {
      if (Array.isArray(value)) for (const [index, item] of value.entries()) check(item, [...path, index], rest);
    } else if (key !== undefined) check(getValueAtPath(value, [key]), [...path, key], rest);
    else if (typeof value === "string") {
      const host = /^(?:\w+:\/\/)?\[([^\]]+)\]/.exec(value)?.[1] ?? value;
      // The prefix test avoids loading the IPv6 parser for every URL.
      const ip = /^fe/i.test(host) ? parseIp(host) : undefined;
      if (ip !== undefined && isIpv6LinkLocal(ip))
        context.report(path, networkValidationMessages.linkLocalServer(host));
    }
  }
  for (const keys of SERVER_FIELDS) check(context.draft, [], keys);
}
