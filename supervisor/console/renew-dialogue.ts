/**
 * Pure state machine for the key `w` in the rescue menu of the boot media. The operator picks an installed node to
 * renew (replace its system and keep its data), sees the old and new release, and confirms.
 */
import { formatWarningLine } from "../node/bootstrap-status.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { InstallationWithRenewalPlan, OsRenewalResult } from "../first-boot/renew-system.ts";
import type { DialogueInput, DialogueStep, LocalResponse } from "./dialogue.ts";
import {
  formatConfirmationPrompt,
  isCancelInput,
  matchesTypedPhrase,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  endDialogueAfterMismatch,
  formatForTerminal,
} from "./dialogue.ts";

export type RenewDialogueRequest =
  { readonly do: "list" } | { readonly do: "renew"; readonly installation: string; readonly agreed: readonly string[] };

export type RenewDialogueResponse =
  LocalResponse<"list", readonly InstallationWithRenewalPlan[]> | LocalResponse<"renew", OsRenewalResult>;

type RenewDialogueState =
  | { readonly at: "looking" }
  | { readonly at: "choosing"; readonly offers: readonly InstallationWithRenewalPlan[] }
  | { readonly at: "confirm"; readonly words: string; readonly request: RenewDialogueRequest }
  | { readonly at: "sent" };

export type OsRenewalDialogueStep = DialogueStep<RenewDialogueState, RenewDialogueRequest>;

export const startOsRenewalDialogue = (): OsRenewalDialogueStep => ({
  state: { at: "looking" },
  lines: ["searching for Corium installations"],
  request: { do: "list" },
});

export function advanceOsRenewalDialogue(
  state: RenewDialogueState,
  input: DialogueInput<RenewDialogueResponse>,
): OsRenewalDialogueStep {
  if (input.kind === "answer") {
    const { answer } = input;
    if (!answer.ok) return endDialogue(...answer.lines);
    return answer.do === "list" ? promptForInstallation(answer.json) : reportOutcome(answer.json);
  }
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "choosing": {
      const offer = state.offers.find((_, at) => matchesTypedPhrase(input, String(at + 1)));
      return offer === undefined ? promptForInstallation(state.offers) : promptForConfirmation(offer);
    }
    case "confirm":
      if (!matchesTypedPhrase(input, state.words)) return endDialogueAfterMismatch(state.words);
      return { state: { at: "sent" }, lines: ["renewing"], request: state.request };
  }
}

function promptForInstallation(offers: readonly InstallationWithRenewalPlan[]): OsRenewalDialogueStep {
  const [first, ...more] = offers;
  if (first === undefined) return endDialogue("no Corium installation found", NOTHING_CHANGED_MESSAGE);
  if (more.length === 0) return promptForConfirmation(first);
  return {
    state: { at: "choosing", offers },
    lines: formatForTerminal([
      "which installation do you want to renew?",
      ...offers.map(({ disks, plan }, at) => `  ${at + 1}  ${plan.ok ? plan.value.node : "(refused)"} on ${disks}`),
      "type its number, or q to go back:",
    ]),
  };
}

function promptForConfirmation({ disks, plan }: InstallationWithRenewalPlan): OsRenewalDialogueStep {
  if (!plan.ok)
    return endDialogue(
      `cannot renew the installation on ${disks}:`,
      ...formatError(plan.error).split("\n"),
      NOTHING_CHANGED_MESSAGE,
    );
  const { installation, node, summary } = plan.value;
  const words = `renew ${node}`;
  return {
    state: { at: "confirm", words, request: { do: "renew", installation, agreed: summary } },
    lines: formatForTerminal([
      "this will replace the system; the claim, state and data are kept",
      ...summary,
      formatConfirmationPrompt(words),
      "(or q to go back)",
    ]),
  };
}

function reportOutcome({ node, isChanged, isBootOrderChanged, warning }: OsRenewalResult): OsRenewalDialogueStep {
  const warnings = warning === undefined ? [] : formatWarningLine(warning).split("\n");
  if (isChanged) return endDialogue(`${node} was renewed; remove the boot media and reboot the machine`, ...warnings);
  const changes =
    isBootOrderChanged === true ? "its disk is now first in the UEFI boot order" : NOTHING_CHANGED_MESSAGE;
  return endDialogue(`${node} already has this release`, changes, ...warnings);
}
