/** Turns the node's failed health checks into what the console shows: causes before their effects, each with a fix. */
import { DATASTORE_ALARM_CHECK_NAME } from "../../api/messages/datastore.ts";
import { CLUSTER_SPLIT_CHECK_NAME, ETCD_QUORUM_CHECK_NAME } from "../../api/messages/etcd-health.ts";
import { describeHealth, isProvisioned } from "../../api/messages/health.ts";
import { SPACE_CHECK_PREFIX } from "../../api/space.ts";
import { WRONG_CLOCK_MESSAGE_PREFIX } from "../../provision/first-boot/clock.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import type { ConsoleView } from "./model.ts";

export interface ConsoleProblem {
  /** The name of the health check. */
  readonly name: string;
  /** The cause in a few words, to be read out on the phone. */
  readonly summary: string;
  /** The cause in full, with its fix. */
  readonly text: string;
}

/** Each pattern matches the start of `name: message`. What stops k0s comes before k0s, and unlisted checks come last. */
const WORST_FIRST: readonly RegExp[] = [
  "(board|state|stood down):",
  "(network|address):",
  "array .*: (failed|inactive|missing),",
  "(volume|mount) ",
  `${SPACE_CHECK_PREFIX}.*: (full|out of inodes)`,
  "k0s: (?!.*(startup is blocked|cannot start without|being restarted))",
  `${ETCD_QUORUM_CHECK_NAME}: .*quorum lost`,
  "clock:",
  "overlay ",
  "(k0s|bootstrap):",
  `(${ETCD_QUORUM_CHECK_NAME}|${CLUSTER_SPLIT_CHECK_NAME}|${DATASTORE_ALARM_CHECK_NAME}):`,
  "(dns|cluster|certificates):",
  `(${SPACE_CHECK_PREFIX}|array |disk )`,
  "(?!backup:|volume-backup:)",
  "",
].map((pattern) => new RegExp(`^${pattern}`));

/** The fixes for the checks whose own message has none. */
const FIXES: readonly (readonly [RegExp, string])[] = [
  [/^k0s: |: could not be read$|^node: (?!starting)/, "press l for the log"],
  [
    /^array .*: (degraded|failed|inactive|missing),[^;]*$/,
    "check the disks (press d); replace a failed one with `cctl disk replace`",
  ],
  [/^mount |^volume .*missing$/, "check that its disk is connected (press d)"],
  [/^overlay |^virtual address: /, "press n to check the network"],
  [/^etcd quorum: [^;]*$/, "switch on the other controllers and check their cables"],
  [/^add-on [^`]*$/, "correct the add-on in the document"],
];

/** The summaries for the checks whose own message does not begin with plain words. */
const SUMMARIES: readonly (readonly [RegExp, string])[] = [
  [/^board: .*/s, "this disk last ran in another machine"],
  [/^address: .*/s, "the node has lost its IP address"],
  [/^clock: .*/s, "the clock may be wrong"],
  [/^bootstrap: .*/s, "the installation or first boot failed"],
  [/^k0s: \S+ is not active.*/s, "Kubernetes (k0s) is not running"],
  [/^node: readiness unknown.*/s, "Kubernetes has not reported whether the node is ready"],
  [/^node: not ready.*/s, "the node is not ready to run pods"],
  [/^node: starting.*/s, "Kubernetes is starting"],
  [/^space (\S+): full.*/s, "the disk for $1 is full"],
  [/^backup: the last run failed at \S+ ([^;]*).*/s, "the last backup failed: $1"],
  [/^array (\S+): degraded,.*/s, "a disk of array $1 has failed or is missing"],
];

/** The messages of these checks are whole sentences that need no label. */
const SELF_DESCRIBING = new Set(["address", "clock", "dns", "state", "stood down"]);
/** The amounts are left out, because a serial console prints a line again whenever it changes. */
const CHANGING_AMOUNTS = /, [^;]* free(?=;)|; this member has [^;]*/;

export function listConsoleProblems(view: ConsoleView): readonly ConsoleProblem[] {
  const rank = ({ name, message }: HealthProblem): number =>
    WORST_FIRST.findIndex((pattern) => pattern.test(`${name}: ${message}`));
  const failed = (view.node?.health.checks ?? []).flatMap(({ name, ok, message = "failed" }) =>
    ok ? [] : [{ name, message }],
  );
  const others = findUncheckedProblems(view).filter(({ name }) => failed.every((check) => check.name !== name));
  // On a node in service, another address would stop k0s, and `e` refuses the interfaces in its document.
  const suggestsAddress = !isProvisioned(view.node) && view.diskMove === undefined;
  return [...failed, ...others]
    .toSorted((a, b) => rank(a) - rank(b))
    .map((each) => describeProblem(each, suggestsAddress));
}

/** Most health checks run only on a node in service, and none is available without the API. */
function findUncheckedProblems({
  node,
  awaitedNetwork,
  bootstrap,
  boot,
  diskMove,
}: ConsoleView): readonly HealthProblem[] {
  const messages = {
    board: diskMove && "this disk last ran in another machine; press b",
    state: boot?.problems?.join("; "),
    network: !isProvisioned(node) && awaitedNetwork,
    clock: bootstrap?.message?.startsWith(WRONG_CLOCK_MESSAGE_PREFIX) && "the clock is wrong; press s to set it",
    bootstrap: !isProvisioned(node) && bootstrap?.state === "failed" && "failed; fix the cause, then press t to retry",
  };
  return Object.entries(messages).flatMap(([name, message]) => (message ? [{ name, message }] : []));
}

function describeProblem({ name, message }: HealthProblem, suggestsAddress: boolean): ConsoleProblem {
  const labelled = `${name}: ${message.replace(CHANGING_AMOUNTS, "")}`;
  const cause =
    name === "network" ? describeOutage(message, suggestsAddress) : SELF_DESCRIBING.has(name) ? message : labelled;
  const [, fix] = FIXES.find(([pattern]) => pattern.test(labelled)) ?? [];
  const plain = SUMMARIES.find(([pattern]) => pattern.test(labelled));
  return {
    name,
    summary: plain === undefined ? cause.replace(/;.*/s, "") : labelled.replace(...plain),
    text: fix === undefined ? cause : `${cause}; ${fix}`,
  };
}

/** Adds the fix to a message about waiting for the network. A port with a cable is taken for the one that is meant to work. */
function describeOutage(message: string, suggestsAddress: boolean): string {
  if (message.endsWith("to come up")) return `${message}; if this lasts, press l for driver errors`;
  const [, withCable] = /a DHCP lease on (.*?)(?: or a carrier|$)/.exec(message) ?? [];
  if (withCable !== undefined)
    return `no DHCP lease on ${withCable}; check the router${suggestsAddress ? ", or press e to set a static address" : ""}`;
  const [, withoutCable] = /a carrier on (.*)/.exec(message) ?? [];
  return withoutCable === undefined
    ? `${message}; connect a supported adapter, and press l for driver errors`
    : `no cable in ${withoutCable}; plug it in at both ends, and check that the switch is on`;
}

/** Returns the node's verdict, which is never `healthy` beside a problem, or without a status from the API. */
export function describeVerdict({ node }: ConsoleView, problems: readonly ConsoleProblem[]): string {
  if (node === undefined) return "unknown";
  const verdict = describeHealth(node);
  return verdict === "healthy" && problems.length > 0 ? "degraded" : verdict;
}
