/**
 * Recognizes the checks of nodes up to 0.2.1, which have a name and a message but no code. This is the only place that
 * takes a check's text apart. Those releases are fixed, so a new kind of check needs no entry here.
 */
import type { NodeAnswer } from "../node.ts";
import { findArrayProblem } from "./arrays.ts";
import type { HealthProblem } from "./model.ts";
import { formatK0sUnit } from "./report.ts";
import { CHECK_KINDS, type CheckCode } from "./table.ts";

/** Each pattern matches the start of `name: message`, and captures the subject. The first match counts. */
const PATTERNS: readonly (readonly [RegExp, CheckCode])[] = [
  [/^(backup|volume-backup|disk health): could not be read$/, "report-unread"],
  [/^([^:]+): could not be read$/, "unread"],
  [/^state:/, "state-unusable"],
  [/^board:/, "disk-moved"],
  [/^bootstrap:/, "bootstrap-failed"],
  [/^clock:/, "clock-suspect"],
  [/^ups: failed/, "ups-unreadable"],
  [/^ups:/, "ups-on-battery"],
  [/^encryption:/, "encryption-incomplete"],
  [/^backup: the last run failed/, "backup-failed"],
  [/^backup:/, "backup-missed"],
  [/^volume-backup:/, "volume-backup-failed"],
  [/^network: .*?a DHCP lease on (.*?)(?: or a carrier|$)/, "no-dhcp-lease"],
  [/^network: .*?a carrier on (.*)/, "no-carrier"],
  [/^network:/, "no-network-adapter"],
  [/^address:/, "address-lost"],
  [/^link (\S+):/, "link-setting-refused"],
  [/^links:/, "link-settings-unread"],
  [/^dns: CoreDNS/, "dns-missing"],
  [/^dns:/, "dns-silent"],
  [/^overlay (\S+):/, "overlay-down"],
  [/^firewall:/, "firewall-changed"],
  [/^virtual address: .* is held by/, "vip-contested"],
  [/^virtual address:/, "vip-unheld"],
  [/^array (\S+): (?:failed|inactive|missing),/, "array-failed"],
  [/^array (\S+):/, "array-degraded"],
  [/^disk of (.*?):/, "disk-late"],
  [/^disk contents:/, "claim-directory-missing"],
  [/^disk (.*?): /, "disk-failing"],
  [/^volume group (\S+):/, "volume-group-inactive"],
  [/^volume (\S+): locked/, "volume-locked"],
  [/^volume (\S+):/, "volume-device-missing"],
  [/^mount (.*?): /, "not-mounted"],
  [/^space (.*?): full/, "space-full"],
  [/^space (.*?): out of inodes/, "inodes-exhausted"],
  [/^space (.*?): almost out of inodes/, "inodes-low"],
  [/^space (.*?): /, "space-low"],
  [/^k0s: .*(?:startup is blocked|cannot start without)/, "k0s-blocked"],
  [/^k0s: .*being restarted/, "k0s-restarting"],
  [/^k0s:/, "k0s-stopped"],
  [/^node: starting/, "node-starting"],
  [/^node: readiness unknown/, "node-readiness-unknown"],
  [/^node:/, "node-not-ready"],
  [/^pressure: .*?(\w+Pressure)/, "node-pressure"],
  [/^cluster:/, "membership-lost"],
  [/^load balancer: this node has no/, "balancer-missing"],
  [/^load balancer:/, "balancer-stranded"],
  [/^certificates:/, "certificates-expiring"],
  [/^certificate renewal:/, "certificate-renewal-postponed"],
  [/^kubeconfigs:/, "kubeconfigs-not-revoked"],
  [/^etcd quorum: etcd on this node/, "etcd-not-responding"],
  [/^etcd quorum:/, "etcd-quorum-lost"],
  [/^etcd member (\S+):/, "etcd-member-down"],
  [/^etcd:/, "etcd-join-unfinished"],
  [/^split cluster:/, "cluster-split"],
  [/^datastore alarm: .*CORRUPT/, "datastore-corrupt"],
  [/^datastore alarm:/, "datastore-full"],
  [/^datastore size: .*are unknown/, "datastore-unread"],
  [/^datastore size:/, "datastore-nearly-full"],
  [/^stood down:/, "controller-fenced"],
  [/^former controller: \S+ \((.*?)\)/, "stale-controller-running"],
  [/^add-on (\S+):/, "addon-failing"],
  [/^manifests (\S+):/, "manifests-rejected"],
  [/^restore:/, "restore-unfinished"],
];

/** These messages give their advice in the clauses from the first one that begins like this. */
const ADVICE =
  /; (?=`|(?:run|see|check|set|provide|restore|restart|start|unlock|load|create|replace|reboot|renew|rejoin|back up|find|for the reason|if its join|this node has the (?:newer|original)|the node (?:uses|keeps)|it is in memory)\b)|: (?=run `|reset it|(?:confirm or )?correct it)/;

export function recognizeOlderCheck(
  { name, message }: { readonly name: string; readonly message: string },
  node: NodeAnswer,
): HealthProblem | undefined {
  const text = `${name}: ${message}`;
  const [pattern, code] = PATTERNS.find(([each]) => each.test(text)) ?? [];
  if (pattern === undefined || code === undefined) return undefined;
  // A fix that needs a subject which the text does not have names the unit of k0s.
  const isAboutK0s = CHECK_KINDS[code].fix.includes("{subject}");
  const subject = pattern.exec(text)?.[1] ?? (isAboutK0s ? formatK0sUnit(node.kubernetes) : undefined);
  const array = code.startsWith("array-") ? node.storage.arrays.find((each) => each.name === subject) : undefined;
  const ofArray = array && findArrayProblem(array);
  if (ofArray !== undefined) return ofArray;
  const advice = CHECK_KINDS[code].hasBareMessage === true ? null : ADVICE.exec(message);
  if (advice === null) return { code, subject, cause: message };
  return { code, subject, cause: message.slice(0, advice.index), fix: message.slice(advice.index + advice[0].length) };
}
