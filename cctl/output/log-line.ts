/** A line of the journal as text. Everything in it came from a node. */
import type { LogLine } from "../../api/wire.ts";
import { foldLine } from "../../k0s/fold-line.ts";
import { type Paint, printable } from "./printable.ts";

/** Lines are printed as they come, so the column is as wide as most names are: `kube-apiserver`, `corium-bootstrap`. */
const PART_WIDTH = 16;

export const rawLine = ({ at, unit, message }: LogLine): string =>
  `${printable(at)}  ${printable(unit)}  ${printable(message)}\n`;

/** Time, part, level, text. */
export function foldedLine(line: LogLine, paint: Paint): string {
  const { part, level = "", text } = foldLine(line);
  const word = printable(level).padEnd("warning".length);
  const painted = level === "error" ? paint(word, "red") : level === "warning" ? paint(word, "yellow") : word;
  return `${printable(line.at)}  ${printable(part).padEnd(PART_WIDTH)}  ${painted}  ${printable(text)}\n`;
}
