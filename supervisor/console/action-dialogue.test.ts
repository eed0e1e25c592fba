import { describe, expect, test } from "bun:test";
import { startPowerDialogue, startBootstrapRetryDialogue } from "./action-dialogue.ts";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import type { DialogueInput } from "./dialogue.ts";
import type { ApiDialogue } from "./request.ts";

const playDialogue = (dialogue: ApiDialogue, inputs: readonly (string | DialogueInput)[]) =>
  playInputs(dialogue, inputs).steps;
const failedBootstrapResponse = responseInput({
  operations: [
    { id: "x", kind: "reboot", phase: "succeeded" },
    { id: "abc", kind: "bootstrap", phase: "failed", failureReason: "could not create\n  hint: no" },
  ],
});

describe("power", () => {
  test("reboots or shuts down only after the node's name is typed", () => {
    for (const [key, path] of [
      ["r", "/v1/lifecycle/reboot"],
      ["S", "/v1/lifecycle/shutdown"],
    ] as const) {
      const turns = playDialogue(startPowerDialogue("n1"), [key, "n1"]);
      expect(turns[1]?.lines).toContain("type: n1");
      expect(turns[1]?.request).toBeUndefined();
      expect<unknown>(turns[2]?.request).toEqual({ method: "POST", path });
      const wrong = playDialogue(startPowerDialogue("n1"), [key, "N1"]).at(-1);
      expect([wrong?.isFinal, wrong?.request, wrong?.lines]).toEqual([
        true,
        undefined,
        ['the input does not match "n1"', "nothing was changed"],
      ]);
    }
  });

  test("repeats the prompt for an unknown key, and cancels on q or Escape", () => {
    expect(playDialogue(startPowerDialogue("n1"), ["x"]).at(-1)?.lines).toContain("r, s, or q to go back:");
    for (const key of ["q", "\u001b"])
      expect(playDialogue(startPowerDialogue("n1"), [key]).at(-1)?.lines).toEqual(["nothing was changed"]);
  });
});

describe("retry", () => {
  test("retries the newest failed bootstrap after its reason is shown and the node's name is typed", () => {
    const turns = playDialogue(startBootstrapRetryDialogue("n1"), [
      failedBootstrapResponse,
      "r",
      "n1",
      responseInput({ retried: "abc" }),
    ]);
    expect(turns[1]?.lines[0]).toBe("bootstrap abc failed: could not create");
    expect(turns[3]?.request).toEqual({ method: "POST", path: "/v1/operations/abc/retry" });
    expect(turns[4]?.isFinal).toBe(true);
  });

  test("wipes the node's own data only when wipe-own is typed before the name", () => {
    expect(
      playDialogue(startBootstrapRetryDialogue("n1"), [failedBootstrapResponse, "w", "wipe-own n1"]).at(-1)?.request
        ?.path,
    ).toBe("/v1/operations/abc/retry?wipeOwn=true");
    expect(
      playDialogue(startBootstrapRetryDialogue("n1"), [failedBootstrapResponse, "w", "n1"]).at(-1)?.request,
    ).toBeUndefined();
  });

  test("ends without a prompt when no operation has failed", () => {
    const none = responseInput({ operations: [{ id: "a", kind: "bootstrap", phase: "succeeded" }] });
    expect(playDialogue(startBootstrapRetryDialogue("n1"), [none]).at(-1)?.isFinal).toBe(true);
    expect(playDialogue(startBootstrapRetryDialogue("n1"), [responseInput({ operations: [] })]).at(-1)?.lines[1]).toBe(
      "nothing was changed",
    );
  });
});

test("the retry menu shows the key for each choice", () => {
  const { lines } = playInputs(startBootstrapRetryDialogue("n1"), [failedBootstrapResponse, ""]).last;
  expect(lines.slice(1)).toEqual([
    "  r  retry from the failed step",
    "  w  retry, and allow erasing this node's data where the document sets wipe",
    "r, w, or q to go back:",
  ]);
});
