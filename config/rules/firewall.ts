import { firewallMessages } from "../messages/firewall.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

/** Refuses a `firewall` block that would block the operators or the rest of the cluster. */
export function validateFirewallConfig(context: ValidationRuleContext): void {
  const { firewall, wireguard = [] } = context.draft;
  if (firewall === undefined) return;
  if (firewall.operators?.length === 0) context.report(["firewall", "operators"], firewallMessages.noOperators());
  for (const [index, { from }] of definedEntriesWithIndex(firewall.allow)) {
    if (from?.length === 0) context.report(["firewall", "allow", index, "from"], firewallMessages.noSources());
  }
  const isJoining = context.given(["join", "token"]) || context.given(["join", "tokenFrom"]);
  const hasMembers = (firewall.members ?? []).length > 0 || wireguard.some((overlay) => overlay?.nodeAddress === true);
  if (isJoining && !hasMembers && context.isValidAt(["firewall", "members"]))
    context.report(["firewall", "members"], firewallMessages.noMembers());
}
