/** Feeds typed lines and fake responses to a console dialogue. A fake response needs only the fields that are read. */
import {
  type Dialogue,
  type DialogueInput,
  type DialogueStep,
  advanceDialogue,
} from "../../supervisor/console/dialogue.ts";
import { parseTypedLine } from "../../supervisor/console/typed-line.ts";

export const responseInput = (json: unknown): DialogueInput => ({ kind: "answer", answer: { ok: true, json } });

export interface PlayedDialogue<R> {
  readonly steps: readonly DialogueStep<R>[];
  readonly last: DialogueStep<R>;
  readonly requests: readonly R[];
}

export function playInputs<R>(dialogue: Dialogue<R>, inputs: readonly (string | DialogueInput)[]): PlayedDialogue<R> {
  let last = advanceDialogue(dialogue);
  const steps = [last];
  for (const each of inputs) {
    const input = typeof each === "string" ? parseTypedLine(each) : each;
    if (last.isFinal === true) throw new Error(`the dialogue ended before ${JSON.stringify(each)}`);
    if (input.kind === "answer" && last.request === undefined)
      throw new Error(`the dialogue sent no request for ${JSON.stringify(each)}`);
    last = advanceDialogue(dialogue, input);
    steps.push(last);
  }
  return { steps, last, requests: steps.flatMap(({ request }) => (request === undefined ? [] : [request])) };
}
