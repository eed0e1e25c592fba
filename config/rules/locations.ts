/** Reports servers and paths that are well-formed, but that a node cannot use. */
import { isIpv6LinkLocal, parseIp } from "../values/ip.ts";
import { networkValidationMessages } from "../messages/links.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { type DocumentFieldPath, getValueAtPath } from "../path.ts";
import { findDocumentFieldPatterns } from "../schema/table.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** The fields that name a host to connect to, as an address, `[address]:port` or a URL. `[]` stands for every entry. */
const SERVER_FIELDS = [
  ...findDocumentFieldPatterns(({ pattern }) => /\.(?:url|endpoint)$/.test(pattern)),
  "addons[].chart",
  "backup.receiver.address",
  "dns.servers[]",
  "logs.upload",
  "proxy.http",
  "proxy.https",
  "registries[].mirrors[]",
  "time.servers[]",
  "ups.server",
];

const PATH_FIELDS = [
  ...findDocumentFieldPatterns(({ pattern }) => /From\.(?:file|authFile)$|^backup.*\.path$/.test(pattern)),
  "backup.volumes.directories[]",
];

const SERVICE_NAME = /^(?:[\w-]+\.){2,3}svc(?:\.cluster\.local)?\.?$/i;

type StringField = readonly [path: DocumentFieldPath, text: string];

function listStringFields(root: unknown, patterns: readonly string[]): readonly StringField[] {
  function walk(value: unknown, path: DocumentFieldPath, [key, ...rest]: readonly string[]): readonly StringField[] {
    if (key === undefined || value === undefined) return typeof value === "string" ? [[path, value]] : [];
    if (key !== "[]") return walk(getValueAtPath(value, [key]), [...path, key], rest);
    return Array.isArray(value) ? value.flatMap((item, index) => walk(item, [...path, index], rest)) : [];
  }
  return patterns.flatMap((pattern) => walk(root, [], pattern.split(/\.|(?=\[)/)));
}

/**
 * An IPv6 link-local address needs an interface, which these fields cannot name. IPv4 link-local addresses are routed
 * like any other, and some clouds serve DNS and NTP on them.
 */
export function checkServerAddresses(context: ValidationRuleContext): void {
  for (const [path, text] of listStringFields(context.draft, SERVER_FIELDS)) {
    const [, address = text, name = ""] = /^(?:\w+:\/\/)?(?:\[([^\]]+)\]|([^:/?]+))/.exec(text) ?? [];
    // The prefix test avoids loading the IPv6 parser for every URL.
    const ip = /^fe/i.test(address) ? parseIp(address) : undefined;
    if (ip !== undefined && isIpv6LinkLocal(ip))
      context.report(path, networkValidationMessages.linkLocalServer(address));
    if (SERVICE_NAME.test(name)) context.report(path, networkValidationMessages.serviceName(name));
    // resolved sends a name under .local only to the servers of a matching domain, and dns.servers match every domain.
    else if (/\.local\.?$/i.test(name) && (context.draft.dns?.servers ?? []).length === 0)
      context.report(path, networkValidationMessages.localName(name));
  }
}

export function checkWildcardPaths(context: ValidationRuleContext): void {
  for (const [path, text] of listStringFields(context.draft, PATH_FIELDS))
    if (/[*?]/.test(text)) context.report(path, invalidValueMessages.wildcardPath());
}
