/**
 * A document without an `api` block starts unattended, and the node then has no owner. Such a node still accepts one
 * claim with the code on its console. That gives no more than the console's rescue menu, which an encrypted system lacks.
 */
import type { Document } from "../../../config/document.ts";
import type { BootFacts } from "../../../lib/core/paths.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { isAwaitingClaimAfterReKey } from "./re-key.ts";

type State = Pick<NodeStateStore, "meta" | "claim">;

/** Only a first boot decides this, so an upgrade opens no node to a claim. */
export function decideLateClaim(state: State, document: Document, boot: Pick<BootFacts, "encryption">): void {
  const isOpen = state.claim.get() === undefined && document.api === undefined && boot.encryption === undefined;
  if (isOpen) state.meta.set("late-claim", "true");
  else state.meta.remove("late-claim");
}

/** Returns true if being in a cluster does not stop a claim. */
export const acceptsClaimInService = (state: Pick<State, "meta">): boolean =>
  isAwaitingClaimAfterReKey(state) || state.meta.get("late-claim") !== undefined;
