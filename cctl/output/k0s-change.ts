/** Formats the line of a plan that shows a change of k0s. The versions come from nodes, so they are escaped. */
import { type K0sChange, countMinorSteps } from "../../lib/bundle/k0s-change.ts";
import { escapeControlChars } from "./printable.ts";

export function formatK0sChange(change: K0sChange | undefined, indentation = ""): readonly string[] {
  if (change === undefined) return [];
  const steps = Math.abs(countMinorSteps(change));
  const kind =
    steps > 1 ? `a change of ${steps} minor versions` : `a ${steps === 0 ? "patch" : "minor"} version change`;
  return [escapeControlChars(`${indentation}k0s: ${change.from} → ${change.to}, ${kind}`)];
}

/** A worker changes nothing about the cluster's version, so its line has no arrow. */
export const formatWorkerK0s = (change: K0sChange | undefined): readonly string[] =>
  change === undefined ? [] : [escapeControlChars(`k0s: ${change.to}, under controllers with ${change.from}`)];
