/**
 * Pure state machine for the console key `u`, which opens a locked encrypted volume with a key that is typed without
 * echo.
 */
import type { DialogueInput, DialogueRequestResult, DialogueStep } from "./dialogue.ts";
import {
  isCancelInput,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  endDialogueAfterFailure,
  formatForTerminal,
} from "./dialogue.ts";
import type { ApiRequest, ResponseTo } from "./request.ts";

export type UnlockDialogueState =
  | { readonly at: "looking" }
  | { readonly at: "choosing"; readonly names: readonly string[] }
  | { readonly at: "typing"; readonly name: string }
  | { readonly at: "sent"; readonly name: string };

type UnlockRequest = ApiRequest<"getNode" | "unlockVolume">;
type UnlockResponse = ResponseTo<UnlockRequest>;

export type UnlockDialogueStep = DialogueStep<UnlockDialogueState, UnlockRequest>;

const HOW_TO_CHECK = "check on the status screen whether the volume is still locked";

export const startUnlockDialogue = (): UnlockDialogueStep => ({
  state: { at: "looking" },
  lines: ["checking for locked volumes"],
  request: { method: "GET", path: "/v1/node" },
});

export function advanceUnlockDialogue(
  state: UnlockDialogueState,
  input: DialogueInput<UnlockResponse>,
): UnlockDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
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
        lines: ["unlocking the volume"],
        request: { method: "POST", path: `/v1/luks/${encodeURIComponent(name)}/unlock`, body: { key: input.text } },
      };
    }
  }
}

function handleResponse(
  state: UnlockDialogueState,
  response: DialogueRequestResult<UnlockResponse>,
): UnlockDialogueStep {
  if (!response.ok) return endDialogueAfterFailure(response, state.at === "sent" ? HOW_TO_CHECK : undefined);
  if (state.at === "sent" && response.method === "POST") {
    const { boundAnew, problems } = response.json;
    return endDialogue(
      `volume ${state.name} is unlocked`,
      ...(boundAnew ? ["the TPM will unlock it automatically again from the next boot"] : []),
      ...problems.map((text) => `warning: ${text}`),
    );
  }
  if (state.at !== "looking" || response.method !== "GET") return { state, lines: [] };
  const { storage } = response.json;
  const names = (storage.volumes ?? []).filter((volume) => volume.state === "locked").map(({ name }) => name);
  const [only, ...more] = names;
  if (only === undefined) return endDialogue("no volume is locked", NOTHING_CHANGED_MESSAGE);
  return more.length === 0 ? promptForKey(only) : promptForVolume(names);
}

const promptForVolume = (names: readonly string[]): UnlockDialogueStep => ({
  state: { at: "choosing", names },
  lines: formatForTerminal([
    "locked volumes:",
    ...names.map((name) => `  ${name}`),
    "type the name of a volume, or q to go back:",
  ]),
});

export const formatVolumeKeyPrompt = (name: string): readonly string[] =>
  formatForTerminal([`passphrase or recovery key for volume ${name} (input is hidden; q to go back):`]);

const promptForKey = (name: string): UnlockDialogueStep => ({
  state: { at: "typing", name },
  lines: formatVolumeKeyPrompt(name),
  isHidden: true,
});
