/** Keeps track of what a run has changed on which node, for its last lines. */
import type { KeptVolume } from "../../k0s/volumes/keep/model.ts";
import { type AppError, hasErrorCode } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { RunNode } from "./model.ts";

/** More nodes than this with the same outcome share one line. */
const MAX_LINES_FOR_ONE_OUTCOME = 5;

export interface ChangeRecord {
  /** Adds nodes to the record, so that it also lists them if they stay unchanged. */
  readonly include: (nodes: readonly RunNode[]) => void;
  /**
   * Sets the state of one subject on a node, such as `applied` for `configuration`. A later state of the same subject
   * replaces the earlier one, and undefined withdraws it.
   */
  readonly set: (node: Pick<RunNode, "label">, subject: string, state: string | undefined) => void;
  /** Sets the state if a write has succeeded, or says that its outcome is unknown. Returns the write's result. */
  readonly track: <T>(
    node: Pick<RunNode, "label">,
    subject: string,
    state: string,
    result: Result<T, AppError>,
  ) => Result<T, AppError>;
  readonly isEmpty: () => boolean;
  /** The volumes whose claim a changed add-on no longer has. */
  readonly keptVolumes: KeptVolume[];
  /** Returns the changes of each node, in the order in which they were made. */
  readonly list: () => readonly { readonly node: string; readonly changes: readonly string[] }[];
  /** Returns the record as lines such as `c1: configuration applied`. By default, equal outcomes are adjacent. */
  readonly format: (options?: { readonly keepsOrder: boolean }) => readonly string[];
}

/** Returns true if a write failed in a way that does not tell whether the node has executed it. */
export const isOutcomeUnknown = (result: Result<unknown, AppError>): boolean =>
  !result.ok && hasErrorCode(result.error, "unreachable", "interrupted", "protocol");

export function createChangeRecord(): ChangeRecord {
  const nodes = new Map<string, Map<string, string>>();
  const statesOf = (label: string): Map<string, string> => {
    const states = nodes.get(label) ?? new Map<string, string>();
    nodes.set(label, states);
    return states;
  };
  const list: ChangeRecord["list"] = () =>
    [...nodes].map(([node, states]) => ({
      node,
      changes: [...states].map(([subject, state]) => `${subject} ${state}`.trim()),
    }));
  return {
    include(added) {
      for (const { label } of added) statesOf(label);
    },
    set({ label }, subject, state) {
      if (state === undefined) statesOf(label).delete(subject);
      else statesOf(label).set(subject, state);
    },
    track({ label }, subject, state, result) {
      if (result.ok) statesOf(label).set(subject, state);
      else if (isOutcomeUnknown(result)) statesOf(label).set(subject, `${state} if the request arrived`.trim());
      return result;
    },
    isEmpty: () => [...nodes.values()].every(({ size }) => size === 0),
    keptVolumes: [],
    list,
    format({ keepsOrder } = { keepsOrder: false }) {
      const entries = list().map(({ node, changes }, at) => ({ node, at, outcome: changes.join("; ") || "unchanged" }));
      const rows = [...Map.groupBy(entries, ({ outcome }) => outcome).values()].flatMap((group) =>
        group.length > MAX_LINES_FOR_ONE_OUTCOME
          ? group.slice(0, 1).map((first) => ({ ...first, node: group.map(({ node }) => node).join(", ") }))
          : group,
      );
      return (keepsOrder ? rows.toSorted((a, b) => a.at - b.at) : rows).map(
        ({ node, outcome }) => `${node}: ${outcome}`,
      );
    },
  };
}
