/** Converts log entries and events to lines of the page's live feed. */
import type { EventsLine, LogLine } from "../../../api/wire.ts";
import { parseK0sLogLine } from "../../../k0s/log-line.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { UiLogFeedLine } from "../model.ts";

function feedLine(at: string, source: string, level: string, text: string): UiLogFeedLine {
  return {
    at: escapeControlChars(at.slice(5, 19).replace("T", " ")),
    source: escapeControlChars(source),
    level: escapeControlChars(level),
    text: escapeControlChars(text, "line-feeds"),
    tone: level === "error" ? "bad" : level === "warning" ? "warn" : "quiet",
  };
}

export function feedLineFromLog(line: LogLine): UiLogFeedLine {
  const { part, level = "", text } = parseK0sLogLine(line);
  return feedLine(line.at, part, level, text);
}

export const feedLineFromEvent = ({ atMs, kind, severity, message }: EventsLine): UiLogFeedLine =>
  feedLine(new Date(atMs).toISOString(), kind, severity, message);

/**
 * Builds a feed line from cctl that reports lost or restored contact, so that an outage is not mistaken for a quiet
 * node.
 */
export function feedLineForConnectionChange(lost: AppError | undefined, nowMs: number): UiLogFeedLine {
  const at = new Date(nowMs).toISOString();
  if (lost === undefined) return feedLine(at, "cctl", "info", "the node is responding again");
  return feedLine(at, "cctl", "warning", `${lost.message}; waiting to reconnect`);
}
