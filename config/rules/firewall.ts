import { firewallMessages } from "../messages/firewall.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

const MATCHES_NO_OTHER_HOST = /^(?:0\.0\.0\.0|::1?|127\.[\d./]+)$/;

/** Checks a port or range against the default NodePort range of Kubernetes. */
const isNodePort = (port: string | number | undefined): boolean =>
  String(port)
    .split("-")
    .every((end) => Number(end) >= 30_000 && Number(end) <= 32_767);

/** Refuses a `firewall` block that would block the operators or the rest of the cluster. */
export function validateFirewallConfig(context: ValidationRuleContext): void {
  const { firewall, wireguard = [] } = context.draft;
  if (firewall === undefined) return;
  if (firewall.operators?.length === 0) context.report(["firewall", "operators"], firewallMessages.noOperators());
  for (const [index, source] of definedEntriesWithIndex(firewall.operators)) {
    if (MATCHES_NO_OTHER_HOST.test(source))
      context.report(["firewall", "operators", index], firewallMessages.noHost(source));
  }
  for (const [index, { from, port }] of definedEntriesWithIndex(firewall.allow)) {
    if (from !== undefined && isNodePort(port))
      context.report(["firewall", "allow", index, "from"], firewallMessages.nodePort());
    if (from?.length === 0) context.report(["firewall", "allow", index, "from"], firewallMessages.noSources());
  }
  const isJoining = context.given(["join", "token"]) || context.given(["join", "tokenFrom"]);
  const hasMembers = (firewall.members ?? []).length > 0 || wireguard.some((overlay) => overlay?.nodeAddress === true);
  if (isJoining && !hasMembers && context.isValidAt(["firewall", "members"]))
    context.report(["firewall", "members"], firewallMessages.noMembers());
}
