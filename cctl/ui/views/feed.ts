/** Converts log entries and events to lines of the page's live feed. */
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

/**
 * Builds a feed line from cctl that reports lost or restored contact, so that an outage is not mistaken for a quiet
 * node.
 */
export function contactLine(lost: AppError | undefined, nowMs: number): FeedLine {
  const at = new Date(nowMs).toISOString();
  if (lost === undefined) return feedLine(at, "cctl", "info", "the node answers again");
  return feedLine(at, "cctl", "warning", `${lost.message}; it is waited for`);
}
