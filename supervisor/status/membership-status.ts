/** Describes a node that has lost its cluster membership. */
import type { Membership } from "../../k0s/membership/parse.ts";

/**
 * A loss of cluster membership that two consecutive checks have confirmed. The object is empty while the node is a
 * member.
 */
export interface Lost {
  readonly is?: Exclude<Membership, "known">;
  readonly sinceMs?: number;
  /** A hint on how to rejoin the cluster. */
  readonly cure?: string;
}

export const SAID: Readonly<Record<Exclude<Membership, "known">, string>> = {
  deleted: "the cluster does not know this node any more: its Node object was deleted",
  refused: "the cluster refuses this node: the kubelet's certificate has ended, or counts no more",
  foreign: "who answers as the API server can't prove to be of the cluster that this node joined",
};

/** Formats a membership loss with its start time and recovery hint. Returns undefined if there is none. */
export const tellLost = ({ is, sinceMs, cure }: Lost): string | undefined =>
  is === undefined ? undefined : `${SAID[is]} (since ${new Date(sinceMs ?? 0).toISOString()}); ${cure ?? ""}`;
