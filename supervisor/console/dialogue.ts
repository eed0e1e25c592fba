/**
 * A console dialogue is a generator without side effects. It yields prompts and requests, receives the typed lines and
 * the responses, and returns its closing message. A change is requested only after the operator has typed a displayed name.
 */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { toPrintableAscii, wrapConsoleLine, TERMINAL_COLUMNS } from "./frame.ts";
import type { TypedLine } from "./typed-line.ts";

export interface DialogueResponse<Json = unknown> {
  readonly ok: true;
  readonly json: Json;
}

export interface DialogueFailure {
  readonly ok: false;
  /** The error message, formatted for display. */
  readonly lines: readonly string[];
  /** Set if the change was completed or started, or may have been because the response was lost. */
  readonly isOperationStarted?: true;
  /** Set if nothing listens on the API's socket. */
  readonly isUnsent?: true;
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

export type DialogueInput =
  TypedLine | { readonly kind: "answer"; readonly answer: DialogueRequestResult } | { readonly kind: "timeout" };

export type Lines = readonly string[];

/** A dialogue, or a part of one, that sends requests of type `R` and returns a `T`. */
export type Dialogue<R, T = Lines> = Generator<DialogueStep<R>, T, DialogueInput>;

export interface DialogueStep<R> {
  /** Set on the closing message. The dialogue is not resumed after it. */
  readonly isFinal?: true;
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

/** Runs a dialogue up to its next step. The first call has no input. */
export function advanceDialogue<R>(dialogue: Dialogue<R>, input?: DialogueInput): DialogueStep<R> {
  const next = input === undefined ? dialogue.next() : dialogue.next(input);
  const step: DialogueStep<R> = next.done === true ? { lines: next.value, isFinal: true } : next.value;
  return { ...step, lines: formatForTerminal(step.lines) };
}

/** Ends the whole dialogue from within one of its parts. */
export function* endDialogue(lines: Lines): Dialogue<never, never> {
  for (;;) yield { lines, isFinal: true };
}

/** Runs one dialogue inside another, which continues with the closing message. */
export function* runNested<R>(dialogue: Dialogue<R>): Dialogue<R> {
  let step = advanceDialogue(dialogue);
  while (step.isFinal !== true) step = advanceDialogue(dialogue, yield step);
  return step.lines;
}

/** Shows a prompt and returns the reply. If the operator cancels or leaves, the dialogue ends. */
export function* prompt(step: DialogueStep<never>): Dialogue<never, DialogueInput> {
  const input = yield step;
  return isCancelInput(input) ? yield* endDialogue([NOTHING_CHANGED_MESSAGE]) : input;
}

export const typedText = (input: DialogueInput): string => (input.kind === "text" ? input.text : "");

/** Repeats a prompt until `parse` accepts the reply. */
export function* promptUntil<T>(lines: Lines, parse: (text: string) => T | undefined): Dialogue<never, T> {
  for (;;) {
    const value = parse(typedText(yield* prompt({ lines })));
    if (value !== undefined) return value;
  }
}

export const promptForKey = <const Key extends string>(keys: readonly Key[], lines: Lines): Dialogue<never, Key> =>
  promptUntil(lines, (text) => keys.find((key) => key === text.toLowerCase()));

export const promptForNumber = <T>(
  head: string,
  items: readonly T[],
  describe: (item: T) => string,
  foot = "type its number",
): Dialogue<never, T> =>
  promptUntil(
    [head, ...items.map((item, at) => `  ${at + 1}  ${describe(item)}`), `${foot}, or q to go back:`],
    (text) => items.find((_, at) => text === String(at + 1)),
  );

/** Returns the only item, or the one that `choice` prompts for. Without items, the dialogue ends with `ifNone`. */
export function* chooseOne<T>(items: readonly T[], ifNone: string, choice: Dialogue<never, T>): Dialogue<never, T> {
  const [first] = items;
  if (first === undefined) return yield* endDialogue([ifNone, NOTHING_CHANGED_MESSAGE]);
  return items.length === 1 ? first : yield* choice;
}

/** Ends the dialogue unless the operator types exactly `words`, apart from repeated spaces. */
export function* confirm(words: string, ...lines: Lines): Dialogue<never, void> {
  const input = yield* prompt({ lines: [...lines, `type: ${words}`, "(or q to go back)"] });
  if (input.kind !== "text" || input.text.replace(/ +/g, " ") !== words)
    yield* endDialogue([`the input does not match "${words}"`, NOTHING_CHANGED_MESSAGE]);
}

/** Shows `lines` while a request is executed, and returns its result. */
export function* send<R, Json>(
  request: R,
  ...lines: Lines
): Dialogue<R, DialogueRequestResult<DialogueResponse<Json>>> {
  const input = yield { lines, request };
  if (input.kind !== "answer") throw new Error("a dialogue was resumed without the response to its request");
  return input.answer as DialogueRequestResult<DialogueResponse<Json>>;
}

/** The type of `send` for requests that the console executes itself. */
export type LocalSender<Request extends { readonly do: string }, Response extends LocalResponse<string, unknown>> = <
  R extends Request,
>(
  request: R,
  ...lines: Lines
) => Dialogue<R, DialogueRequestResult<DialogueResponse<(Response & { readonly do: R["do"] })["json"]>>>;

/** Waits for systemd to stop the console. It returns only if that does not happen. */
export function* waitToBeStopped(...lines: Lines): Dialogue<never> {
  let input = yield { lines };
  while (input.kind !== "timeout") input = yield { lines: [] };
  return [];
}

/** Describes a failed change. `howToCheck` is shown if it may have run, and `ifRefused` otherwise. */
export const describeFailedChange = (
  { lines, isOperationStarted }: DialogueFailure,
  howToCheck: string,
  ifRefused: Lines = [NOTHING_CHANGED_MESSAGE],
): Lines => [...lines, ...(isOperationStarted === true ? [RESULT_UNKNOWN_MESSAGE, howToCheck] : ifRefused)];

const isCancelInput = (input: DialogueInput): boolean =>
  input.kind === "cancel" || input.kind === "timeout" || (input.kind === "text" && /^q(uit)?$/i.test(input.text));

/** Replaces unprintable characters and wraps the lines to the terminal's width. */
export const formatForTerminal = (lines: readonly string[]): readonly string[] =>
  lines.flatMap((line) => wrapConsoleLine(toPrintableAscii(line), TERMINAL_COLUMNS));
