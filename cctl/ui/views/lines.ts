/** Builds styled text for the page. All text from a node passes through here, which escapes its control characters. */
import { fillNodeNamePlaceholders } from "../../output/insert-node-name.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { StyledLine, StyledSpan, TextTone } from "../model.ts";

export const styledSpan = (text: string, tone?: TextTone): StyledSpan => ({
  text: escapeControlChars(text),
  ...(tone && { tone }),
});

export const uiStyledLine = (text: string | undefined, tone?: TextTone): StyledLine =>
  text === undefined ? [] : [styledSpan(text, tone)];

const TONES = new Map<string, TextTone>([
  ["1", "strong"],
  ["2", "quiet"],
  ["31", "bad"],
  ["32", "good"],
  ["33", "warn"],
]);

/**
 * Converts text that cctl/output/ colored with `ansiColorizer` into styled lines, so that the page shows the same as the
 * terminal.
 */
export function ansiToStyledLines(painted: string): readonly StyledLine[] {
  return painted
    .trimEnd()
    .split("\n")
    .map((each) => {
      // oxlint-disable-next-line no-control-regex
      const parts = each.split(/\u001b\[(\d+)m/);
      return parts.flatMap((text, at) =>
        at % 2 === 1 || text === "" ? [] : styledSpan(text, TONES.get(parts[at - 1] ?? "")),
      );
    });
}

/** Styles the commands between backticks as code, and replaces their NODE or ADDR with the node's name. */
export const styledLineWithCommands = (text: string, name: string): StyledLine =>
  fillNodeNamePlaceholders(text, name)
    .split("`")
    .map((part, at) => styledSpan(part, at % 2 === 0 ? undefined : "code"));
