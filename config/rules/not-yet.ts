import { ruleSays } from "../messages/rules.ts";
import { getAt } from "../path.ts";
import { FIELDS } from "../schema/table.ts";
import type { RuleContext } from "./rule.ts";

const isOff = (value: unknown): boolean =>
  value === undefined || value === false || value === "none" || (Array.isArray(value) && value.length === 0);

/** Warns of the fields that this release does not carry out. None of them is in a list. */
export function checkNotYet(context: RuleContext): void {
  for (const { pattern, notYet } of FIELDS) {
    if (notYet === undefined) continue;
    const path = pattern.split(".");
    if (!isOff(getAt(context.draft, path))) context.report(path, ruleSays.notYet(notYet));
  }
}
