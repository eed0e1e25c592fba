import { expect, test } from "bun:test";
import type { StoppedArrayAnswer } from "../../api/wire.ts";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import { startRaidStartDialogue } from "./array-dialogue.ts";

const arrays: readonly StoppedArrayAnswer[] = [
  { name: "data", start: "at-risk", explanation: ["what may be lost"], confirmation: "as shown" },
  { name: "gone", start: "impossible", explanation: ["too few"], confirmation: "none" },
];

const stepAfterTyping = (...texts: string[]) =>
  playInputs(startRaidStartDialogue(), [responseInput({ arrays }), ...texts]).last;

test("starts an array only when the confirmation phrase shown below the risks is typed", () => {
  expect(stepAfterTyping("data").lines.slice(0, 2)).toEqual(["what may be lost", "type: start data"]);
  const body = { confirmation: "as shown" };
  expect(stepAfterTyping("data", "start data").request).toEqual({
    method: "POST",
    path: "/v1/arrays/data/start",
    body,
  });
  expect(stepAfterTyping("gone")).toEqual({ isFinal: true, lines: ["too few", "nothing was changed"] });
  for (const texts of [["start data"], ["data", "y"], ["data", "q"]])
    expect(stepAfterTyping(...texts).request).toBeUndefined();
});
