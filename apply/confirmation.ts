/** Rules for changes that the node applies and then rolls back by itself unless an operator confirms them in time. */
import { type AppError, appError } from "../lib/core/app-error.ts";
import { FIREWALL_RULES_FILE } from "../render/firewall/model.ts";
import { API_ACCESS_FILE } from "../render/host-files.ts";
import type { ApplyDecisionSender } from "./hold.ts";
import type { UnconfirmedChange, UndoRecord } from "./undo/model.ts";

/** The error code for a change that was not confirmed before its deadline. */
export const CONFIRMATION_TIMEOUT_CODE = "not-confirmed";

export const confirmationTimeoutError = (): AppError =>
  appError(CONFIRMATION_TIMEOUT_CODE, "the change was not confirmed in time", {
    hint: "apply the change again and confirm it over a new connection: cctl confirm ADDR ID",
  });

export interface MonotonicClockReading {
  readonly bootId: string;
  readonly monotonicMs: number;
}

/**
 * Returns true if the change was made during this boot and its confirmation deadline has not passed. A restarted daemon
 * keeps waiting for such a change.
 */
export const isAwaitingConfirmation = ({ state, awaited }: UndoRecord, now: MonotonicClockReading): boolean =>
  state === "open" && awaited !== undefined && awaited.bootId === now.bootId && awaited.untilMs > now.monotonicMs;

/** Formats the message of an operation that awaits confirmation. `untilMs` is a wall-clock time. */
export function formatAwaitingConfirmation(
  operation: string,
  { newCa, isByConnection }: Pick<UnconfirmedChange, "newCa" | "isByConnection">,
  untilMs: number,
): string {
  const until = new Date(untilMs).toISOString().replace(/\.\d+Z$/, "Z");
  if (isByConnection === true)
    return `applied; rolls back at ${until} unless a client connects with a certificate of the new CA`;
  const how = newCa === undefined ? "over a new connection" : "with a certificate of the new CA";
  return `applied; rolls back at ${until} unless you confirm it ${how}: cctl confirm ADDR ${operation}`;
}

/**
 * Returns an error if the change sets new API access limits or firewall rules, and the confirmation did not pass through
 * them. The local socket and other exempt clients do not prove that the new limits work.
 */
export function checkConfirmerNetworkAccess(
  { isAddressAllowed, isLocal }: ApplyDecisionSender,
  { files }: Pick<UndoRecord, "files">,
): AppError | undefined {
  const isWritten = (file: string): boolean => files.some(({ path, after }) => path === file && after !== undefined);
  if (isLocal === true && isWritten(FIREWALL_RULES_FILE)) {
    return appError(
      "not-in-reach",
      "a change to the firewall must be confirmed over the network, from another machine",
      {
        hint: "run `cctl confirm` from an address in firewall.operators, or wait for the change to roll back",
      },
    );
  }
  if (isAddressAllowed === true || !isWritten(API_ACCESS_FILE)) return undefined;
  return appError(
    "not-in-reach",
    "this change must be confirmed over the network, to an address in the new api.listen and from an address in the new api.allowFrom",
    { hint: "if the node has no such address, cancel the change or wait for it to roll back" },
  );
}

/**
 * Returns an error if a confirmation comes from the wrong CA or over a connection that predates the change. An old
 * connection that still works proves nothing, because the next one may be refused.
 */
export function checkConfirmerConnection(
  { connection, isFromNewCa }: ApplyDecisionSender,
  { newCa }: Pick<UnconfirmedChange, "newCa">,
  lastConnectionBeforeChange: number,
): AppError | undefined {
  // The CA is checked first: no confirmation from the old CA counts, so suggesting a newer connection would be useless.
  if (newCa !== undefined && !isFromNewCa) {
    return appError(
      "old-ca",
      "this change must be confirmed with a certificate from the new operator CA, because it revokes trust in the old CA",
      { hint: "cctl --dir FOLDER confirm ADDR ID, where FOLDER holds the new CA's certificate" },
    );
  }
  if (connection > lastConnectionBeforeChange) return undefined;
  return appError(
    "old-connection",
    "this connection was opened before the change; confirm the change over a new connection",
  );
}
