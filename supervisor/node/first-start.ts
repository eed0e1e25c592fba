/**
 * A node that starts for the first time has no Node yet, then one that is not ready: never seen is not gone. How far it has
 * come is remembered for good.
 */
import type { Role } from "../../config/document.ts";
import { askPods, askReadiness } from "../../k0s/membership/ask.ts";
import type { Readiness } from "../../k0s/membership/parse.ts";
import { describeWaitingPods } from "../../k0s/membership/pods.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { State } from "../../state/open.ts";
import { isSqliteError } from "../../state/sqlite.ts";

/** The node as its kubelet registers it, once it is in service. */
export function kubeletOf(state: Pick<State, "meta" | "baseline">, role: Role | undefined) {
  const baseline = state.meta.get("in-service-at-ms") === undefined ? undefined : state.baseline.get();
  if (baseline === undefined || role === undefined || role === "controller") return undefined;
  const unit = role === "worker" ? ("k0sworker" as const) : ("k0scontroller" as const);
  return { name: baseline.hostname.toLowerCase(), unit };
}

/** `no`: its kubelet has never registered. `registered`: it has, and was never ready. */
export type Seen = "no" | "registered" | "ready";

const ORDER: readonly Seen[] = ["no", "registered", "ready"];

/** Nodes that an older release installed have no such memory, and have long been in service. */
export const seenOf = ({ meta }: Pick<State, "meta">): Seen =>
  ORDER.find((seen) => seen === meta.get("node-seen")) ?? "ready";

/** Only forwards. What finds no room on a full disk is noted at the next look. */
export function noteSeen(state: Pick<State, "meta">, seen: Seen): void {
  if (ORDER.indexOf(seen) <= ORDER.indexOf(seenOf(state))) return;
  try {
    state.meta.set("node-seen", seen);
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
  }
}

export interface NodeReadiness extends Readiness {
  /** The Node has never been ready; `why` is what it waits for. */
  readonly isStarting?: true;
}

/** As many as fit into a line. */
const PODS_SHOWN = 3;

/** Whether Kubernetes calls it ready; how far it has come is noted. */
export async function readReadiness(
  host: Host,
  state: Pick<State, "meta" | "bootId">,
  node: string,
): Promise<Readiness | undefined> {
  const found = await askReadiness(host, node, state.bootId);
  if (isThere(found)) noteSeen(state, found?.isReady === true ? "ready" : "registered");
  return found;
}

const isThere = (found: Readiness | undefined): boolean => found?.isReady !== undefined && found.isAbsent !== true;

/** What Kubernetes says of this node; undefined where it has no kubelet, or an old one that has not joined. */
export async function readNode(
  host: Host,
  state: Pick<State, "meta" | "baseline" | "bootId">,
  role: Role | undefined,
): Promise<NodeReadiness | undefined> {
  const node = kubeletOf(state, role);
  if (node === undefined) return undefined;
  const found = await readReadiness(host, state, node.name);
  const seen = seenOf(state);
  // One that was there and is gone was deleted, also before it was ever ready.
  if (seen === "ready" || (seen === "registered" && found?.isAbsent === true)) return found;
  const pods = describeWaitingPods((isThere(found) ? await askPods(host, node.name) : undefined) ?? []);
  return { isReady: false, isStarting: true, why: [whatFor(found), ...pods.slice(0, PODS_SHOWN)].join("; ") };
}

function whatFor(found: Readiness | undefined): string {
  if (found === undefined) return "waiting for its kubelet to join the cluster";
  if (found.isAbsent === true) return "waiting for its kubelet to register";
  const why = found.why ?? "";
  if (found.isReady === undefined) return `waiting for the API server: ${why}`;
  return /\bcni\b|network ?plugin/i.test(why) ? "waiting for the network plug-in" : `waiting: ${why}`;
}
