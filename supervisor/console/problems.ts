/** Turns the node's failed health checks into what the console shows: causes before their effects, each with a fix. */
import { type Fault, listFaults, sortCausesFirst, toFault } from "../../api/checks/faults.ts";
import type { CheckKind } from "../../api/checks/kind.ts";
import type { HealthProblem } from "../../api/checks/model.ts";
import { describeHealth, isProvisioned } from "../../api/messages/health.ts";
import { WRONG_CLOCK_MESSAGE_PREFIX } from "../../provision/first-boot/clock.ts";
import type { ConsoleView } from "./model.ts";

export interface ConsoleProblem extends Pick<Fault, "name" | "code" | "summary"> {
  /** The cause in full, with its fix. */
  readonly text: string;
}

/** The person at the console may have no cctl, so the fix is followed by the key that shows the same details. */
const KEY_HINTS: Partial<Record<CheckKind["area"], string>> = {
  logs: " (press l for the log)",
  storage: " (press d for the disks)",
  network: " (press n to check the network)",
};

export function listConsoleProblems(view: ConsoleView): readonly ConsoleProblem[] {
  const failed = view.node === undefined ? [] : listFaults(view.node);
  const others = findUncheckedProblems(view)
    .map(toFault)
    .filter(({ name }) => failed.every((fault) => fault.name !== name));
  return sortCausesFirst([...failed, ...others]).map(({ name, code, kind, summary, cause, fix }) => {
    const what = kind.hasChangingCause ? summary : kind.isSentence ? cause : `${name}: ${cause}`;
    return { name, code, summary, text: `${what}; ${fix}${KEY_HINTS[kind.area] ?? ""}` };
  });
}

/** Most health checks run only on a node in service, and none is available without the API. */
function findUncheckedProblems({
  node,
  awaitedNetwork,
  bootstrap,
  boot,
  diskMove,
}: ConsoleView): readonly HealthProblem[] {
  const problems: HealthProblem[] = [];
  if (diskMove !== undefined) problems.push({ code: "disk-moved", cause: "this disk last ran in another machine" });
  if (boot?.problems?.length) problems.push({ code: "state-unusable", cause: boot.problems.join("; ") });
  if (bootstrap?.message?.startsWith(WRONG_CLOCK_MESSAGE_PREFIX) === true)
    problems.push({ code: "clock-suspect", cause: "the clock is wrong", fix: "press s to set it" });
  if (isProvisioned(node)) return problems;
  if (bootstrap?.state === "failed")
    problems.push({ code: "bootstrap-failed", cause: "failed", fix: "fix the cause, then press t to retry" });
  if (awaitedNetwork === undefined) return problems;
  // Another address would stop the k0s of a node that was in service.
  const suggestsAddress = awaitedNetwork.code === "no-dhcp-lease" && diskMove === undefined;
  const fix = suggestsAddress ? "check the router, or press e to set a static address" : undefined;
  return [...problems, { ...awaitedNetwork, fix }];
}

/** Returns the node's verdict, which is never `healthy` beside a problem, or without a status from the API. */
export function describeVerdict({ node }: ConsoleView, problems: readonly ConsoleProblem[]): string {
  if (node === undefined) return "unknown";
  const verdict = describeHealth(node);
  return verdict === "healthy" && problems.length > 0 ? "degraded" : verdict;
}
