/**
 * Pure state machine for the console key `a`. It shows what data may be lost, then starts a RAID array that could not
 * be started at boot.
 */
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
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancel(input)) return over(NOTHING_CHANGED);
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "choosing": {
      const array = state.arrays.find(({ name }) => isTyped(input, name));
      return array === undefined ? promptForArray(state.arrays) : explainRiskAndConfirm(array);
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

function handleResponse(state: ArrayState, response: Answer): ArrayTurn {
  // A start that failed late may have left the array running.
  if (!response.ok) return over(...response.lines, ...(state.at === "sent" ? [] : [NOTHING_CHANGED]));
  if (state.at === "sent") {
    const { message, next, problems } = response.json as ArrayStartAnswer;
    return over(message, next, ...problems.map((text) => `but: ${text}`));
  }
  if (state.at !== "looking") return { state, lines: [] };
  const { arrays } = response.json as StoppedArraysAnswer;
  const [first] = arrays;
  if (first === undefined) return over("no RAID 5 or 6 waits to be started", NOTHING_CHANGED);
  return arrays.length === 1 ? explainRiskAndConfirm(first) : promptForArray(arrays);
}

const promptForArray = (arrays: readonly StoppedArrayAnswer[]): ArrayTurn => ({
  state: { at: "choosing", arrays },
  lines: shown(["not running:", ...arrays.map(({ name }) => `  ${name}`), "type the name of one, or q to go back:"]),
});

function explainRiskAndConfirm(array: StoppedArrayAnswer): ArrayTurn {
  if (array.start === "impossible") return over(...array.explanation, NOTHING_CHANGED);
  return {
    state: { at: "confirm", array },
    lines: shown([...array.explanation, ask(`start ${array.name}`), "(or q to go back)"]),
  };
}
