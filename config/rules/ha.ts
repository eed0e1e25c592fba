import { parseCidr, parseIp } from "../values/ip.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import {
  checkMutuallyExclusiveFields,
  checkSecretSource,
  definedEntriesWithIndex,
  type ValidationRuleContext,
} from "./rule.ts";
import { isHaEnabled } from "../schema/service.ts";

const FIELDS = ["virtualIP", "interface", "virtualRouterID", "unicastPeers", "authPass", "authPassFrom"];

/** Validates the `ha` block, which shares one virtual IP between several controllers. */
export function validateHaConfig(context: ValidationRuleContext): void {
  const { ha, role } = context.draft;
  if (ha === undefined) return;
  checkSecretSource(context, ["ha", "authPassFrom"], ha.authPassFrom);
  if (!context.isValidAt(["ha", "enabled"])) return;
  if (!isHaEnabled(ha)) {
    for (const field of FIELDS.filter((name) => context.given(["ha", name]))) {
      context.report(["ha", field], crossFieldValidationMessages.notEnabled("ha", field));
    }
    return;
  }
  if (role === "single" || role === "worker")
    context.report(ha.enabled === true ? ["ha", "enabled"] : ["ha"], crossFieldValidationMessages.haRole(role));
  checkRequiredFields(context);
  checkNotNetworkOrBroadcast(context);
  checkEndpoint(context);
  checkPeers(context);
  if (/^[#!]/.test(ha.authPass ?? ""))
    context.report(["ha", "authPass"], crossFieldValidationMessages.passwordComment());
}

/**
 * VRRP peers must be the controllers' own addresses, not the virtual IP, and of the same IP family as the virtual IP.
 */
function checkPeers(context: ValidationRuleContext): void {
  const { virtualIP, unicastPeers } = context.draft.ha ?? {};
  const virtual = virtualIP === undefined ? undefined : parseCidr(virtualIP)?.ip;
  for (const [index, text] of definedEntriesWithIndex(unicastPeers)) {
    const ip = parseIp(text);
    if (ip === undefined || virtual === undefined || virtualIP === undefined) continue;
    const at = context.later(["ha", "virtualIP"], ["ha", "unicastPeers", index]);
    if (ip.family !== virtual.family) context.report(at, crossFieldValidationMessages.peerFamily(text, virtualIP));
    else if (ip.value === virtual.value) context.report(at, crossFieldValidationMessages.peerIsVirtual(text));
  }
}

function checkRequiredFields(context: ValidationRuleContext): void {
  const isGiven = (field: string): boolean => context.given(["ha", field]);
  if (!context.given(["cluster", "endpoint"]) && context.isValidAt(["cluster"])) {
    context.report(["cluster", "endpoint"], crossFieldValidationMessages.haEndpointMissing());
  }
  if (!isGiven("virtualIP")) context.report(["ha", "virtualIP"], crossFieldValidationMessages.haAddressMissing());
  const isOneAtMost = checkMutuallyExclusiveFields(context, ["ha"], "authPass", "authPassFrom");
  if (isOneAtMost && !isGiven("authPass") && !isGiven("authPassFrom")) {
    context.report(["ha", "authPass"], crossFieldValidationMessages.secretMissing("authPass", "authPassFrom"));
  }
}

/**
 * The virtual IP cannot be an IPv4 network or broadcast address, or an IPv6 subnet's first address, which is the
 * routers' anycast address.
 */
function checkNotNetworkOrBroadcast(context: ValidationRuleContext): void {
  const virtualIP = context.draft.ha?.virtualIP;
  const cidr = virtualIP === undefined ? undefined : parseCidr(virtualIP);
  if (virtualIP === undefined || cidr === undefined || context.isRunning) return;
  const { ip, prefix, first, last } = cidr;
  if (prefix >= (ip.family === 4 ? 31 : 127)) return;
  if (ip.value === first || (ip.family === 4 && ip.value === last)) {
    context.report(["ha", "virtualIP"], crossFieldValidationMessages.haBoundary(virtualIP));
  }
}

/**
 * An endpoint that is an IP address must equal the virtual IP. A hostname is accepted, because only the node can
 * resolve it.
 */
function checkEndpoint(context: ValidationRuleContext): void {
  const endpoint = context.draft.cluster?.endpoint;
  const virtualIP = context.draft.ha?.virtualIP;
  const address = virtualIP === undefined ? undefined : parseCidr(virtualIP)?.ip;
  const ip = endpoint === undefined ? undefined : parseIp(endpoint);
  if (endpoint === undefined || virtualIP === undefined || ip === undefined || address === undefined) return;
  if (ip.family !== address.family || ip.value !== address.value) {
    context.report(["cluster", "endpoint"], crossFieldValidationMessages.haEndpoint(endpoint, virtualIP));
  }
}
