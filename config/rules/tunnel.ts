import { NETWORK_DEFAULTS } from "../schema/cluster.ts";
import { contains, overlaps, parseCidr, parseIp, type Cidr, type Ip } from "../ip.ts";
import { rangeName, ruleSays } from "../messages/rules.ts";
import { entries, type RuleContext } from "./rule.ts";

interface ExcludedAddress {
  readonly what: string;
  readonly ip: Ip;
}

/**
 * Each `allowedIPs` range becomes a route into the tunnel, so it must not contain a peer's endpoint, the virtual IP or
 * the service range.
 */
export function checkTunnels(context: RuleContext): void {
  if (context.isRunning) return;
  const outside = [...endpoints(context), ...virtualIp(context)];
  const services = serviceRange(context);
  for (const [index, { peers }] of entries(context.draft.wireguard)) {
    for (const [at, { allowedIPs }] of entries(peers)) {
      const path = ["wireguard", index, "peers", at, "allowedIPs"];
      for (const [, text] of entries(allowedIPs)) {
        const range = parseCidr(text);
        if (range === undefined) continue;
        for (const { what } of outside.filter(({ ip }) => contains(range, ip))) {
          context.report(path, ruleSays.inTunnel(text, what));
        }
        if (services === undefined || !overlaps(range, services)) continue;
        const createProblem = range.prefix < services.prefix ? ruleSays.nodeRefuses : ruleSays.inTunnel;
        context.report(path, createProblem(text, rangeName.serviceCIDR));
      }
    }
  }
}

function endpoints({ draft }: RuleContext): readonly ExcludedAddress[] {
  return entries(draft.wireguard).flatMap(([, { peers }]) =>
    entries(peers).flatMap(([, { endpoint }]) => {
      const host = endpoint?.replace(/:\d+$/, "").replace(/^\[|\]$/g, "") ?? "";
      const ip = parseIp(host);
      return ip === undefined ? [] : [{ what: rangeName.endpoint(host), ip }];
    }),
  );
}

function virtualIp({ draft }: RuleContext): readonly ExcludedAddress[] {
  const text = draft.ha?.virtualIP;
  const ip = text === undefined ? undefined : parseCidr(text)?.ip;
  return text === undefined || ip === undefined ? [] : [{ what: rangeName.virtualIP(text), ip }];
}

function serviceRange(context: RuleContext): Cidr | undefined {
  if (!context.isSound(["network", "serviceCIDR"])) return undefined;
  return parseCidr(context.draft.network?.serviceCIDR ?? NETWORK_DEFAULTS.serviceCIDR);
}
