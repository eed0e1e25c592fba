/** Formats a journal line as text. All values come from a node, so they must be escaped. */
import type { LogLine } from "../../api/wire.ts";
import { foldLine } from "../../k0s/fold-line.ts";
import { type Paint, printable } from "./printable.ts";

/**
 * Lines are printed as they arrive, so the component column has a fixed width that fits most names, such as
 * `kube-apiserver` and `corium-bootstrap`.
 */
const PART_WIDTH = 16;

export const rawLine = ({ at, unit, message }: LogLine): string =>
  `${printable(at)}  ${printable(unit)}  ${printable(message)}\n`;

/** Formats a log line as columns: time, component, level and message. */
export function foldedLine(line: LogLine, paint: Paint): string {
  const { part, level = "", text } = foldLine(line);
  const word = printable(level).padEnd("warning".length);
  const painted = level === "error" ? paint(word, "red") : level === "warning" ? paint(word, "yellow") : word;
  return `${printable(line.at)}  ${printable(part).padEnd(PART_WIDTH)}  ${painted}  ${printable(text)}\n`;
}
