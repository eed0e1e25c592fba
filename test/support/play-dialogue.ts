/** Feeds typed lines and fake responses to a console dialogue. A fake response needs only the fields that are read. */
import type {
  DialogueInput,
  DialogueRequestResult,
  DialogueResponse,
  DialogueStep,
} from "../../supervisor/console/dialogue.ts";
import type { DialogueHandlers } from "../../supervisor/console/run-dialogue.ts";
import { parseTypedLine } from "../../supervisor/console/typed-line.ts";

export const responseInput = (json: unknown): DialogueInput => ({ kind: "answer", answer: { ok: true, json } });

/** Returns the step that follows `step`. */
export function playInput<S, R extends object, Response extends DialogueResponse>(
  advance: (state: S, input: DialogueInput<Response>) => DialogueStep<S, R>,
  { state, request }: DialogueStep<NoInfer<S>, NoInfer<R>>,
  input: string | DialogueInput,
): DialogueStep<S, R> {
  if (state === undefined) throw new Error(`the dialogue ended before ${JSON.stringify(input)}`);
  if (typeof input === "string") return advance(state, parseTypedLine(input));
  if (input.kind !== "answer") return advance(state, input);
  if (request === undefined) throw new Error(`the dialogue sent no request for ${JSON.stringify(input)}`);
  return advance(state, { kind: "answer", answer: tagResult<Response>(request, input.answer) });
}

/** Returns the handlers for `runDialogue`, with `respond` in place of the node. */
export const withFakeResponses = <S, R extends object, Response extends DialogueResponse>(
  step: (state: S, input: DialogueInput<Response>) => DialogueStep<S, R>,
  respond: (request: NoInfer<R>) => Promise<DialogueRequestResult>,
): DialogueHandlers<S, R, Response> => ({
  step,
  perform: async (request) => tagResult<Response>(request, await respond(request)),
});

/** A real response repeats the fields that identify its request, so a fake one does too. */
const tagResult = <Response extends DialogueResponse>(request: object, result: DialogueRequestResult) =>
  (result.ok ? { ...request, ...result } : result) as DialogueRequestResult<Response>;
