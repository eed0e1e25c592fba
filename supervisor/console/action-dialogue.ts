/**
 * Pure state machine for three console dialogues: `t` retries a failed installation or bootstrap, `p` reboots or shuts
 * down the machine, and `f` opens the API port in the firewall.
 */
import { API_PORT } from "../../api/wire.ts";
import { RECOVERY_MINUTES } from "../../render/firewall/model.ts";
import type { DialogueInput, DialogueRequestResult, DialogueStep } from "./dialogue.ts";
import {
  formatConfirmationPrompt,
  isCancelInput,
  matchesTypedPhrase,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  endDialogueAfterMismatch,
  endDialogueAfterFailure,
  formatForTerminal,
} from "./dialogue.ts";
import type { ApiRequest, ResponseTo } from "./request.ts";

type ChangeRequest = ApiRequest<"reboot" | "shutdown" | "retryOperation" | "openApiPort">;

export type PowerOrRetryDialogueState = { readonly name: string } & (
  | { readonly at: "looking" }
  | { readonly at: "power" }
  | { readonly at: "retry"; readonly id: string }
  | { readonly at: "confirm"; readonly words: string; readonly request: ChangeRequest; readonly done: string }
  | { readonly at: "sent"; readonly done: string }
);

type PowerOrRetryRequest = ApiRequest<"listOperations"> | ChangeRequest;
type PowerOrRetryResponse = ResponseTo<PowerOrRetryRequest>;

export type PowerOrRetryDialogueStep = DialogueStep<PowerOrRetryDialogueState, PowerOrRetryRequest>;

const HOW_TO_CHECK = "wait a minute and check the status screen before you try again";

export const startPowerDialogue = (name: string): PowerOrRetryDialogueStep => ({
  state: { at: "power", name },
  lines: ["power:", "  r  reboot the machine", "  s  shut down the machine", "r, s, or q to go back:"],
});

export const startBootstrapRetryDialogue = (name: string): PowerOrRetryDialogueStep => ({
  state: { at: "looking", name },
  lines: ["checking for a failed installation or bootstrap"],
  request: { method: "GET", path: "/v1/operations" },
});

export const startOpenApiPortDialogue = (name: string): PowerOrRetryDialogueStep =>
  promptForConfirmation(
    name,
    name,
    `open port ${API_PORT} in the firewall to all addresses for ${RECOVERY_MINUTES} minutes`,
    { method: "POST", path: "/v1/firewall/open-api-port" },
    "the API port is open; apply a document with the right firewall.operators",
  );

export function advancePowerOrRetryDialogue(
  state: PowerOrRetryDialogueState,
  input: DialogueInput<PowerOrRetryResponse>,
): PowerOrRetryDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  const text = input.kind === "text" ? input.text.toLowerCase() : "";
  const { name } = state;
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "power":
      if (text === "r") {
        return promptForConfirmation(
          name,
          name,
          "reboot the machine",
          { method: "POST", path: "/v1/lifecycle/reboot" },
          "the machine is rebooting",
        );
      }
      if (text === "s") {
        return promptForConfirmation(
          name,
          name,
          "shut down the machine",
          { method: "POST", path: "/v1/lifecycle/shutdown" },
          "the machine is shutting down",
        );
      }
      return startPowerDialogue(name);
    case "retry": {
      const path = `/v1/operations/${encodeURIComponent(state.id)}/retry` as const;
      const done = "retrying; progress is shown on this console";
      if (text === "r")
        return promptForConfirmation(name, name, "retry from the failed step", { method: "POST", path }, done);
      if (text === "w") {
        const effect = "retry, and ERASE data that this node created earlier wherever its document has wipe: true";
        return promptForConfirmation(
          name,
          `wipe-own ${name}`,
          effect,
          { method: "POST", path: `${path}?wipeOwn=true` },
          done,
        );
      }
      return promptForRetry(name, state.id, []);
    }
    case "confirm":
      if (!matchesTypedPhrase(input, state.words)) return endDialogueAfterMismatch(state.words);
      return {
        state: { at: "sent", name, done: state.done },
        lines: ["sending the request"],
        request: state.request,
      };
  }
}

function handleResponse(
  state: PowerOrRetryDialogueState,
  response: DialogueRequestResult<PowerOrRetryResponse>,
): PowerOrRetryDialogueStep {
  if (!response.ok) return endDialogueAfterFailure(response, state.at === "sent" ? HOW_TO_CHECK : undefined);
  if (state.at === "sent") return endDialogue(state.done);
  if (state.at !== "looking" || response.method !== "GET") return { state, lines: [] };
  const { operations } = response.json;
  const newest = operations.find(({ kind }) => kind === "bootstrap" || kind === "install");
  if (newest?.phase !== "failed")
    return endDialogue("there is no failed installation or bootstrap to retry", NOTHING_CHANGED_MESSAGE);
  return promptForRetry(state.name, newest.id, [
    `${newest.kind} ${newest.id} failed: ${firstLine(newest.failureReason)}`,
  ]);
}

const firstLine = (text = "no reason recorded"): string => text.split("\n")[0] ?? "";

const promptForRetry = (name: string, id: string, lines: readonly string[]): PowerOrRetryDialogueStep => ({
  state: { at: "retry", name, id },
  lines: formatForTerminal([
    ...lines,
    "  r  retry from the failed step",
    "  w  retry, and allow erasing this node's data where the document sets wipe",
    "r, w, or q to go back:",
  ]),
});

const promptForConfirmation = (
  name: string,
  words: string,
  effect: string,
  request: ChangeRequest,
  done: string,
): PowerOrRetryDialogueStep => ({
  state: { at: "confirm", name, words, request, done },
  lines: formatForTerminal([`this will ${effect}`, formatConfirmationPrompt(words), "(or q to go back)"]),
});
