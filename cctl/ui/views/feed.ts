/** Lines of logs and events. */
import type { EventsLine, LogLine } from "../../../api/wire.ts";
import { foldLine } from "../../../k0s/fold-line.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { printable } from "../../output/printable.ts";
import type { FeedLine } from "../model.ts";

function feedLine(at: string, source: string, level: string, text: string): FeedLine {
  return {
    at: printable(at.slice(5, 19).replace("T", " ")),
    source: printable(source),
    level: printable(level),
    text: printable(text, "line-feeds"),
    tone: level === "error" ? "bad" : level === "warning" ? "warn" : "quiet",
  };
}

export function ofLog(line: LogLine): FeedLine {
  const { part, level = "", text } = foldLine(line);
  return feedLine(line.at, part, level, text);
}

export const ofEvent = ({ atMs, kind, severity, message }: EventsLine): FeedLine =>
  feedLine(new Date(atMs).toISOString(), kind, severity, message);

/** Said by cctl among the node's lines, so that silence is not taken for calm. */
export function contactLine(lost: AppError | undefined, nowMs: number): FeedLine {
  const at = new Date(nowMs).toISOString();
  if (lost === undefined) return feedLine(at, "cctl", "info", "the node answers again");
  return feedLine(at, "cctl", "warning", `${lost.message}; it is waited for`);
}
