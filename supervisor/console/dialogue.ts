/**
 * A console dialogue is a pure state machine: a state and an input give the next state and the lines to display. Every
 * change is a request, which is sent only after the operator has typed a name shown on the screen.
 */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { toPrintableAscii, wrapConsoleLine, TERMINAL_COLUMNS } from "./frame.ts";
import type { TypedLine } from "./typed-line.ts";

/** A success response. A dialogue that reads `json` declares a union of these, tagged by what was requested. */
export interface DialogueResponse {
  readonly ok: true;
  readonly json: unknown;
}

export interface DialogueFailure {
  readonly ok: false;
  /** The error message, formatted for display. */
  readonly lines: readonly string[];
  /** Set if the change was completed or started, or may have been because the response was lost. */
  readonly isOperationStarted?: true;
  /** The API's reason code. */
  readonly reason?: ErrorCode | undefined;
}

export type DialogueRequestResult<Response extends DialogueResponse = DialogueResponse> = Response | DialogueFailure;

/** The response to a request that the console executes without the API. It repeats the request's `do`. */
export interface LocalResponse<Action extends string, Json> extends DialogueResponse {
  readonly do: Action;
  readonly json: Json;
}

export const toDialogueFailure = (error: AppError): DialogueFailure => ({
  ok: false,
  lines: formatError(error).split("\n"),
});

export const toLocalResponse = <Action extends string, Json>(
  request: { readonly do: Action },
  result: Result<Json, AppError>,
): DialogueRequestResult<LocalResponse<NoInfer<Action>, NoInfer<Json>>> =>
  result.ok ? { ok: true, do: request.do, json: result.value } : toDialogueFailure(result.error);

export type DialogueInput<Response extends DialogueResponse = DialogueResponse> =
  | TypedLine
  | { readonly kind: "answer"; readonly answer: DialogueRequestResult<Response> }
  | { readonly kind: "timeout" };

export interface DialogueStep<S, R> {
  /** The next state, or undefined when the dialogue has ended. */
  readonly state?: S;
  readonly lines: readonly string[];
  /**
   * A request to execute, whose response becomes the next input. Without a request, the dialogue waits for a typed
   * line.
   */
  readonly request?: R;
  /** Set when the next input is a secret and must not be echoed. */
  readonly isHidden?: true;
  /** Set if the lines hold a secret. The terminal is cleared as soon as the operator replies or the prompt times out. */
  readonly showsSecret?: true;
  /** How long to wait for the next line, if not `DIALOGUE_INPUT_TIMEOUT_MS`. */
  readonly timeoutMs?: number;
}

/** After this long without input, the dialogue ends and the console shows the node's status again. */
export const DIALOGUE_INPUT_TIMEOUT_MS = 120_000;

export const NOTHING_CHANGED_MESSAGE = "nothing was changed";
const RESULT_UNKNOWN_MESSAGE = "the result is unknown: the request may have run";

/** Returns the final step of a dialogue, with the given closing message. */
export function endDialogue(...lines: readonly string[]): { readonly lines: readonly string[] } {
  return { lines: formatForTerminal(lines) };
}

/**
 * Ends a dialogue after a request failed. `howToCheck` is given if the request was a change, and is shown if that change
 * may have run.
 */
export function endDialogueAfterFailure(
  { lines, isOperationStarted }: DialogueFailure,
  howToCheck: string | undefined,
): { readonly lines: readonly string[] } {
  return isOperationStarted === true && howToCheck !== undefined
    ? endDialogue(...lines, RESULT_UNKNOWN_MESSAGE, howToCheck)
    : endDialogue(...lines, NOTHING_CHANGED_MESSAGE);
}

/** Ends a dialogue after the operator typed something other than the confirmation phrase. */
export const endDialogueAfterMismatch = (words: string): { readonly lines: readonly string[] } =>
  endDialogue(`the input does not match "${words}"`, NOTHING_CHANGED_MESSAGE);

export const isCancelInput = (input: DialogueInput): boolean =>
  input.kind === "cancel" || input.kind === "timeout" || (input.kind === "text" && /^q(uit)?$/i.test(input.text));

/** Returns true if the input equals the phrase exactly, apart from repeated spaces. */
export const matchesTypedPhrase = (input: DialogueInput, words: string): boolean =>
  input.kind === "text" && input.text.replace(/ +/g, " ") === words;

/** Replaces unprintable characters and wraps the lines to the terminal's width. */
export const formatForTerminal = (lines: readonly string[]): readonly string[] =>
  lines.flatMap((line) => wrapConsoleLine(toPrintableAscii(line), TERMINAL_COLUMNS));

/** Formats the line that tells the operator which confirmation phrase to type. */
export const formatConfirmationPrompt = (words: string): string => `type: ${words}`;
