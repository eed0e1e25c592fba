import { describe, expect, test } from "bun:test";
import type { DialogueRequestResult, DialogueInput, DialogueStep } from "./dialogue.ts";
import { runDialogue, type DialogueTerminal } from "./run-dialogue.ts";

type State = "asked" | "sent";
const step = (state: State, input: DialogueInput): DialogueStep<State, string> => {
  if (input.kind === "timeout") return { lines: ["too late"] };
  if (state === "sent") return { lines: [input.kind === "answer" && input.answer.ok ? "done" : "failed"] };
  const text = input.kind === "text" ? input.text : "";
  return text === "yes" ? { state: "sent", lines: ["sending"], request: "do it" } : { state, lines: ["again:"] };
};

function fakeTerminal(isScreen: boolean, typed: (string | undefined)[]) {
  let written = "";
  let forgotten = 0;
  const port: DialogueTerminal = {
    isScreen,
    write: async (text) => void (written += text),
    nextLine: async () => typed.shift(),
    forget: () => void forgotten++,
    setEcho: async () => true,
  };
  return { port, written: () => written, forgotten: () => forgotten };
}
const perform = async (): Promise<DialogueRequestResult> => ({ ok: true, json: {} });

describe("runDialogue", () => {
  test("writes plain lines without cursor control on a serial console", async () => {
    const { port, written } = fakeTerminal(false, ["no", "yes"]);
    await runDialogue(port, { state: "asked", lines: ["sure?"] } as DialogueStep<State, string>, { step, perform });
    expect(written()).toBe("\r\nsure?\r\n\r\nagain:\r\n\r\nsending\r\n\r\ndone\r\n");
  });

  test("repaints a screen and keeps the final message until Enter is pressed", async () => {
    const { port, written } = fakeTerminal(true, ["yes", ""]);
    await runDialogue(port, { state: "asked", lines: ["sure?"] } as DialogueStep<State, string>, { step, perform });
    expect(written()).toEndWith("\x1b[2J\x1b[Hdone\r\n\r\npress Enter to go back");
  });

  test("discards input that was typed or pasted before the prompt appeared", async () => {
    const { port, forgotten } = fakeTerminal(false, ["yes"]);
    await runDialogue(port, { state: "asked", lines: ["sure?"] } as DialogueStep<State, string>, { step, perform });
    expect(forgotten()).toBe(2);
  });

  test("times out when nobody types", async () => {
    const { port, written } = fakeTerminal(false, [undefined]);
    await runDialogue(port, { state: "asked", lines: ["sure?"] } as DialogueStep<State, string>, { step, perform });
    expect(written()).toContain("too late");
  });
});
