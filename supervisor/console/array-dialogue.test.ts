import { expect, test } from "bun:test";
import type { StoppedArrayAnswer } from "../../api/wire.ts";
import { type ArrayStartDialogueStep, advanceArrayDialogue } from "./array-dialogue.ts";

const arrays: readonly StoppedArrayAnswer[] = [
  { name: "data", start: "at-risk", explanation: ["what may be lost"], confirmation: "as shown" },
  { name: "gone", start: "impossible", explanation: ["too few"], confirmation: "none" },
];

function stepAfterTyping(...texts: string[]): ArrayStartDialogueStep {
  let turn = advanceArrayDialogue(
    { at: "looking" },
    { kind: "answer", answer: { ok: true, method: "GET", path: "/v1/arrays/stopped", json: { arrays } } },
  );
  for (const text of texts)
    if (turn.state !== undefined) turn = advanceArrayDialogue(turn.state, { kind: "text", text });
  return turn;
}

test("starts an array only when the confirmation phrase shown below the risks is typed", () => {
  expect(stepAfterTyping("data").lines.slice(0, 2)).toEqual(["what may be lost", "type: start data"]);
  const body = { confirmation: "as shown" };
  expect(stepAfterTyping("data", "start data").request).toEqual({
    method: "POST",
    path: "/v1/arrays/data/start",
    body,
  });
  for (const texts of [["start data"], ["data", "y"], ["data", "q"], ["gone", "start gone"]])
    expect(stepAfterTyping(...texts).request).toBeUndefined();
});
