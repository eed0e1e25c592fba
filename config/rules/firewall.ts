import { firewallMessages } from "../messages/firewall.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

const MATCHES_NO_OTHER_HOST = /^(?:0\.0\.0\.0(?:\/32)?|::1?(?:\/128)?|127\.[\d./]+)$/;

/** Checks whether a port or range overlaps the default NodePort range of Kubernetes. */
function hasNodePort(port: string | number | undefined): boolean {
  const [first = NaN, last = first] = String(port).split("-").map(Number);
  return first <= 32_767 && last >= 30_000;
}

/** Refuses a `firewall` block that would block the operators or the rest of the cluster. */
export function validateFirewallConfig(context: ValidationRuleContext): void {
  const { firewall, wireguard = [] } = context.draft;
  if (firewall === undefined || firewall.enabled === false) return;
  if (firewall.operators?.length === 0) context.report(["firewall", "operators"], firewallMessages.noOperators());
  for (const [index, source] of definedEntriesWithIndex(firewall.operators)) {
    if (MATCHES_NO_OTHER_HOST.test(source))
      context.report(["firewall", "operators", index], firewallMessages.noHost(source));
  }
  for (const [index, { from, port }] of definedEntriesWithIndex(firewall.allow)) {
    if (from !== undefined && hasNodePort(port))
      context.report(["firewall", "allow", index, "from"], firewallMessages.nodePort());
    if (from?.length === 0) context.report(["firewall", "allow", index, "from"], firewallMessages.noSources());
  }
  const isJoining = context.given(["join", "token"]) || context.given(["join", "tokenFrom"]);
  const hasMembers = (firewall.members ?? []).length > 0 || wireguard.some((overlay) => overlay?.nodeAddress === true);
  if (isJoining && !hasMembers && context.isValidAt(["firewall", "members"]))
    context.report(["firewall", "members"], firewallMessages.noMembers());
}
