/** Builds styled text for the page. All text from a node passes through here, which escapes its control characters. */
import { withOwnName } from "../../client/own-name.ts";
import { printable } from "../../output/printable.ts";
import type { Line, Span, Tone } from "../model.ts";

export const span = (text: string, tone?: Tone): Span => ({ text: printable(text), ...(tone && { tone }) });

export const line = (text: string | undefined, tone?: Tone): Line => (text === undefined ? [] : [span(text, tone)]);

const TONES = new Map<string, Tone>([
  ["1", "strong"],
  ["2", "quiet"],
  ["31", "bad"],
  ["32", "good"],
  ["33", "warn"],
]);

/**
 * Converts text that cctl/output/ colored with `ansiColor` into styled lines, so that the page shows the same as the
 * terminal.
 */
export function linesOf(painted: string): readonly Line[] {
  return painted
    .trimEnd()
    .split("\n")
    .map((each) => {
      // oxlint-disable-next-line no-control-regex
      const parts = each.split(/\u001b\[(\d+)m/);
      return parts.flatMap((text, at) =>
        at % 2 === 1 || text === "" ? [] : span(text, TONES.get(parts[at - 1] ?? "")),
      );
    });
}

/** Styles the commands between backticks as code, and replaces their NODE or ADDR with the node's name. */
export const withCommands = (text: string, name: string): Line =>
  withOwnName(text, name)
    .split("`")
    .map((part, at) => span(part, at % 2 === 0 ? undefined : "code"));
