/** Describes a node that has lost its cluster membership. */
import type { Membership } from "../../k0s/membership/parse.ts";

/** What two looks agree on; empty while nothing is wrong. */
export interface Lost {
  readonly is?: Exclude<Membership, "known">;
  readonly sinceMs?: number;
  /** The way back. */
  readonly cure?: string;
}

export const SAID: Readonly<Record<Exclude<Membership, "known">, string>> = {
  deleted: "the cluster does not know this node any more: its Node object was deleted",
  refused: "the cluster refuses this node: the kubelet's certificate has ended, or counts no more",
  foreign: "who answers as the API server can't prove to be of the cluster that this node joined",
};

/** Also for a status: with the way back. */
export const tellLost = ({ is, sinceMs, cure }: Lost): string | undefined =>
  is === undefined ? undefined : `${SAID[is]} (since ${new Date(sinceMs ?? 0).toISOString()}); ${cure ?? ""}`;
