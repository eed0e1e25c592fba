/** `a`: an array that the boot could not start is started, after what may be lost was shown. Pure. */
import type { ArrayStartAnswer, StoppedArrayAnswer, StoppedArraysAnswer } from "../../api/wire.ts";
import type { Answer, Input, Turn } from "./dialogue.ts";
import { ask, isCancel, isTyped, NOTHING_CHANGED, over, shown } from "./dialogue.ts";
import type { ApiRequest } from "./request.ts";

export type ArrayState =
  | { readonly at: "looking" | "sent" }
  | { readonly at: "choosing"; readonly arrays: readonly StoppedArrayAnswer[] }
  | { readonly at: "confirm"; readonly array: StoppedArrayAnswer };

export type ArrayTurn = Turn<ArrayState, ApiRequest>;

export const beginArray = (): ArrayTurn => ({
  state: { at: "looking" },
  lines: ["looking for arrays that do not run"],
  request: { method: "GET", path: "/v1/arrays/stopped" },
});

export function stepArray(state: ArrayState, input: Input): ArrayTurn {
  if (input.kind === "answer") return answered(state, input.answer);
  if (isCancel(input)) return over(NOTHING_CHANGED);
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "choosing": {
      const array = state.arrays.find(({ name }) => isTyped(input, name));
      return array === undefined ? choose(state.arrays) : explain(array);
    }
    case "confirm": {
      const { name, confirmation } = state.array;
      if (!isTyped(input, `start ${name}`)) return over(`that is not start ${name}`, NOTHING_CHANGED);
      return {
        state: { at: "sent" },
        lines: ["starting it"],
        request: { method: "POST", path: `/v1/arrays/${encodeURIComponent(name)}/start`, body: { confirmation } },
      };
    }
  }
}

function answered(state: ArrayState, answer: Answer): ArrayTurn {
  // A start that failed late may have left the array running.
  if (!answer.ok) return over(...answer.lines, ...(state.at === "sent" ? [] : [NOTHING_CHANGED]));
  if (state.at === "sent") {
    const { message, next, problems } = answer.json as ArrayStartAnswer;
    return over(message, next, ...problems.map((text) => `but: ${text}`));
  }
  if (state.at !== "looking") return { state, lines: [] };
  const { arrays } = answer.json as StoppedArraysAnswer;
  const [first] = arrays;
  if (first === undefined) return over("no RAID 5 or 6 waits to be started", NOTHING_CHANGED);
  return arrays.length === 1 ? explain(first) : choose(arrays);
}

const choose = (arrays: readonly StoppedArrayAnswer[]): ArrayTurn => ({
  state: { at: "choosing", arrays },
  lines: shown(["not running:", ...arrays.map(({ name }) => `  ${name}`), "type the name of one, or q to go back:"]),
});

function explain(array: StoppedArrayAnswer): ArrayTurn {
  if (array.start === "impossible") return over(...array.explanation, NOTHING_CHANGED);
  return {
    state: { at: "confirm", array },
    lines: shown([...array.explanation, ask(`start ${array.name}`), "(or q to go back)"]),
  };
}
