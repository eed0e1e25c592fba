/** Formats a journal line as text. All values come from a node, so they must be escaped. */
import type { LogLine } from "../../api/wire.ts";
import { parseK0sLogLine } from "../../k0s/log-line.ts";
import { type Colorizer, escapeControlChars } from "./printable.ts";

/**
 * Lines are printed as they arrive, so the component column has a fixed width that fits most names, such as
 * `kube-apiserver` and `corium-bootstrap`.
 */
const PART_WIDTH = 16;

export const formatRawLogLine = ({ at, unit, message }: LogLine): string =>
  `${escapeControlChars(at)}  ${escapeControlChars(unit)}  ${escapeControlChars(message)}\n`;

/** Formats a log line as columns: time, component, level and message. */
export function formatCompactLogLine(line: LogLine, paint: Colorizer): string {
  const { part, level = "", text } = parseK0sLogLine(line);
  const word = escapeControlChars(level).padEnd("warning".length);
  const painted = level === "error" ? paint(word, "red") : level === "warning" ? paint(word, "yellow") : word;
  return `${escapeControlChars(line.at)}  ${escapeControlChars(part).padEnd(PART_WIDTH)}  ${painted}  ${escapeControlChars(text)}\n`;
}
