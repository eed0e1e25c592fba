/** Describes a node's running operation, and whether the user can confirm it or roll it back. */
import { isOperationFinished } from "../../../api/records.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { UiRunningOperation } from "../model.ts";
import type { CachedNodeStatus } from "./snapshot.ts";

export function buildRunningOperationInfo(
  { lastPoll, ageMs }: CachedNodeStatus,
  canChange: boolean,
): UiRunningOperation | undefined {
  if (lastPoll?.watched === undefined || isOperationFinished(lastPoll.watched.operation.phase)) return undefined;
  const { status, atMs } = lastPoll;
  const { operation, doing, confirmation: waiting, atMs: readAtMs } = lastPoll.watched;
  const id = escapeControlChars(operation.id);
  const withStaleNote = (text: string): string => escapeControlChars(status.ok ? text : `last known state: ${text}`);
  const isPending = operation.phase === "awaiting-confirmation";
  // A pending operation without a deadline is part of a multi-controller apply, where the cctl that started it decides
  // when k0s restarts.
  if (waiting === undefined)
    return { id, text: withStaleNote(doing), canKeep: false, canRollBack: isPending && canChange };
  const caNote = waiting.needsNewCa ? " with a certificate from the new CA" : "";
  return {
    id,
    text: withStaleNote(`a change was applied and is awaiting confirmation${caNote}`),
    leftMs: Math.max(0, waiting.leftMs - (atMs + ageMs - readAtMs)),
    canKeep: canChange && !waiting.needsNewCa,
    canRollBack: canChange,
  };
}
