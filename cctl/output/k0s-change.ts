/** Formats the line of a plan that shows a change of k0s. The versions come from nodes, so they are escaped. */
import { type K0sChange, countMinorSteps } from "../../lib/bundle/k0s-change.ts";
import { escapeControlChars } from "./printable.ts";

export function formatK0sChange(change: K0sChange | undefined, indentation = ""): readonly string[] {
  if (change === undefined) return [];
  const kind = countMinorSteps(change) === 0 ? "patch" : "minor";
  return [escapeControlChars(`${indentation}k0s: ${change.from} → ${change.to}, a ${kind} version change`)];
}
