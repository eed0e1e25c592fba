/**
 * `network.handover.mode: automatic`, as long as the daemon runs: a task of its own, so that a cluster that is slow to
 * answer delays nothing else. It looks, hands over where this is the only controller, and never tries a failed one again.
 */
import { mayBeSeveral } from "../../apply/cluster-content.ts";
import { beginHandover } from "../../apply/handover/hand-over.ts";
import {
  type HandoverDependencies,
  isGivenUp,
  lookAtHandover,
  nodeOf,
  planHandover,
} from "../../apply/handover/look.ts";
import { publishHandover } from "../../k0s/cluster/handover-record.ts";
import { type Watcher, watcher } from "../node/watch-loop.ts";

const POLL_MS = 30_000;

export interface HandoverWatch extends HandoverDependencies {
  readonly say: (line: string) => void;
}

/** A hand-over that is under way when the daemon stops is looked at by the next start. */
export function handoverWatcher(watch: HandoverWatch): Watcher {
  const failure = "the hand-over of the CNI could not be looked at";
  let isPublished = false;
  /** A hand-over by an earlier release, or one that lost power at its end, is not recorded in the cluster yet. */
  async function publish(): Promise<void> {
    const stack = watch.state.handover.done()?.stack;
    const node = stack === undefined || isPublished ? undefined : nodeOf(watch);
    if (stack === undefined || node === undefined) return;
    isPublished = !mayBeSeveral(node.document) || (await publishHandover(watch.host, stack)).ok;
  }
  return watcher(watch, { look: () => look(watch).then(publish), pollMs: POLL_MS, isSlow: true, failure });
}

async function look(watch: HandoverWatch): Promise<void> {
  if (watch.state.handover.done() !== undefined || isGivenUp(watch)) return;
  const condition = await lookAtHandover(watch);
  if (condition?.reason !== "Synced") return;
  const planned = await planHandover(watch, condition);
  if (planned.kind !== "planned") return;
  // One at a time and the leader last: that takes somebody who can see them all.
  if ((planned.plan.controlPlane?.members.length ?? 1) > 1) return;
  const begun = beginHandover(watch, planned.plan, { kind: "document" });
  if (begun.kind === "begun") await begun.ended;
}
