/**
 * Pure state machine for the console key `u`, which opens a locked encrypted volume with a key that is typed without
 * echo.
 */
import type { NodeAnswer, UnlockAnswer } from "../../api/wire.ts";
import type { Input, Turn } from "./dialogue.ts";
import { isCancel, NOTHING_CHANGED, over, shown } from "./dialogue.ts";
import type { ApiRequest } from "./request.ts";

export type UnlockState =
  | { readonly at: "looking" }
  | { readonly at: "choosing"; readonly names: readonly string[] }
  | { readonly at: "typing"; readonly name: string }
  | { readonly at: "sent"; readonly name: string };

export type UnlockTurn = Turn<UnlockState, ApiRequest>;

export const beginUnlock = (): UnlockTurn => ({
  state: { at: "looking" },
  lines: ["looking for locked volumes"],
  request: { method: "GET", path: "/v1/node" },
});

export function stepUnlock(state: UnlockState, input: Input): UnlockTurn {
  if (input.kind === "answer") return handleResponse(state, input);
  if (isCancel(input)) return over(NOTHING_CHANGED);
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "choosing": {
      const name = input.kind === "text" ? state.names.find((each) => each === input.text) : undefined;
      return name === undefined ? promptForVolume(state.names) : promptForKey(name);
    }
    case "typing": {
      const { name } = state;
      if (input.kind !== "text") return promptForKey(name);
      return {
        state: { at: "sent", name },
        lines: ["opening it"],
        request: { method: "POST", path: `/v1/luks/${encodeURIComponent(name)}/unlock`, body: { key: input.text } },
      };
    }
  }
}

function handleResponse(state: UnlockState, { answer }: Input & { readonly kind: "answer" }): UnlockTurn {
  if (!answer.ok) return over(...answer.lines, NOTHING_CHANGED);
  if (state.at === "sent") {
    const { boundAnew, problems } = answer.json as UnlockAnswer;
    return over(
      `volume ${state.name} is open`,
      ...(boundAnew ? ["the TPM opens it again from the next boot on"] : []),
      ...problems.map((text) => `but: ${text}`),
    );
  }
  if (state.at !== "looking") return { state, lines: [] };
  const { storage } = answer.json as NodeAnswer;
  const names = (storage.volumes ?? []).filter((volume) => volume.state === "locked").map(({ name }) => name);
  const [only, ...more] = names;
  if (only === undefined) return over("no volume is locked", NOTHING_CHANGED);
  return more.length === 0 ? promptForKey(only) : promptForVolume(names);
}

const promptForVolume = (names: readonly string[]): UnlockTurn => ({
  state: { at: "choosing", names },
  lines: shown(["locked:", ...names.map((name) => `  ${name}`), "type the name of one, or q to go back:"]),
});

export const keyQuestion = (name: string): readonly string[] =>
  shown([`passphrase or recovery key of volume ${name}, which is not shown (or q to go back):`]);

const promptForKey = (name: string): UnlockTurn => ({
  state: { at: "typing", name },
  lines: keyQuestion(name),
  isHidden: true,
});
