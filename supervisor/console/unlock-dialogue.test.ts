import { describe, expect, test } from "bun:test";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import type { DialogueRequestResult, DialogueInput } from "./dialogue.ts";
import { runDialogue, type DialogueTerminal } from "./run-dialogue.ts";
import { startUnlockDialogue } from "./unlock-dialogue.ts";

const playDialogue = (inputs: readonly (string | DialogueInput)[]) => playInputs(startUnlockDialogue(), inputs).last;
const node = (states: Readonly<Record<string, string>>): DialogueInput =>
  responseInput({ storage: { volumes: Object.entries(states).map(([name, state]) => ({ name, state })) } });

describe("unlock", () => {
  test("prompts for the key of the only locked volume immediately, with echo off", () => {
    const prompt = playDialogue([node({ vault: "locked", attic: "open" })]);
    expect(prompt.isHidden).toBe(true);
    expect(prompt.lines.join(" ")).toContain("volume vault");
    expect(playDialogue([node({ vault: "locked" }), " secret words "]).request).toEqual({
      method: "POST",
      path: "/v1/luks/vault/unlock",
      body: { key: "secret words" },
    });
  });

  test("selects one of several locked volumes by name", () => {
    const both = node({ vault: "locked", attic: "locked" });
    expect(playDialogue([both]).isHidden).toBeUndefined();
    expect(playDialogue([both, "cellar"]).lines.slice(0, 3)).toEqual(["locked volumes:", "  vault", "  attic"]);
    expect(playDialogue([both, "attic"]).lines[0]).toContain("key for volume attic");
  });

  test("sends no request when no volume is locked or the operator cancels", () => {
    for (const inputs of [
      [node({ vault: "open" })],
      [node({ vault: "locked" }), "q"],
      [responseInput({ storage: {} })],
    ]) {
      const last = playDialogue(inputs);
      expect([last.isFinal, last.request, last.lines.at(-1)]).toEqual([true, undefined, "nothing was changed"]);
    }
  });

  test("reports the result of the unlock", () => {
    const sent = [node({ vault: "locked" }), "words"];
    expect(playDialogue([...sent, responseInput({ boundAnew: true, problems: ["k0s did not start"] })]).lines).toEqual([
      "volume vault is unlocked",
      "the TPM will unlock it automatically again from the next boot",
      "warning: k0s did not start",
    ]);
    const refused: DialogueInput = {
      kind: "answer",
      answer: { ok: false, lines: ["refused: the key does not open it"] },
    };
    expect(playDialogue([...sent, refused]).lines).toEqual([
      "refused: the key does not open it",
      "nothing was changed",
    ]);
  });
});

describe("on a terminal", () => {
  async function runOnTerminal(
    canHide: boolean,
  ): Promise<{ readonly echo: readonly boolean[]; readonly asked: unknown[] }> {
    const echo: boolean[] = [];
    const asked: unknown[] = [];
    const terminal: DialogueTerminal = {
      isScreen: false,
      write: async () => undefined,
      nextLine: async () => "words",
      forget: () => undefined,
      setEcho: async (isOn) => {
        echo.push(isOn);
        return canHide;
      },
    };
    const perform = async (request: {
      readonly path: string;
      readonly body?: unknown;
    }): Promise<DialogueRequestResult> => {
      asked.push(request.body ?? request.path);
      const json = request.body === undefined ? { storage: { volumes: [{ name: "v", state: "locked" }] } } : {};
      return { ok: true, json: { boundAnew: false, problems: [], ...json } };
    };
    await runDialogue(terminal, startUnlockDialogue(), { perform });
    return { echo, asked };
  }

  test("turns echo off for the key only", async () => {
    expect(await runOnTerminal(true)).toEqual({ echo: [false, true], asked: ["/v1/node", { key: "words" }] });
  });

  test("does not read the key if echo cannot be turned off", async () => {
    expect(await runOnTerminal(false)).toEqual({ echo: [false, true], asked: ["/v1/node"] });
  });
});
