/** The operation that a node is in the middle of, and what may be said to it. */
import { isOver } from "../../../state/model.ts";
import { printable } from "../../output/printable.ts";
import type { Running } from "../model.ts";
import type { Seen } from "./look.ts";

export function runningOf({ look, ageMs }: Seen, canChange: boolean): Running | undefined {
  if (look?.watched === undefined || isOver(look.watched.operation.phase)) return undefined;
  const { status, atMs } = look;
  const { operation, doing, confirmation: waiting, atMs: readAtMs } = look.watched;
  const id = printable(operation.id);
  const told = (text: string): string => printable(status.ok ? text : `when it last answered: ${text}`);
  const waits = operation.phase === "awaiting-confirmation";
  // What waits without a time is one of several controllers: the cctl that wrote it says when k0s restarts.
  if (waiting === undefined) return { id, text: told(doing), canKeep: false, canTakeBack: waits && canChange };
  const how = waiting.needsNewCa ? " with a certificate of the new CA" : "";
  return {
    id,
    text: told(`a change is made, and waits to be confirmed${how}`),
    leftMs: Math.max(0, waiting.leftMs - (atMs + ageMs - readAtMs)),
    canKeep: canChange && !waiting.needsNewCa,
    canTakeBack: canChange,
  };
}
