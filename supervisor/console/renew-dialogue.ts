/**
 * Pure state machine for the key `w` in the rescue menu of the boot media. The operator picks an installed node to
 * renew (replace its system and keep its data), sees the old and new release, and confirms.
 */
import { formatError } from "../../lib/core/app-error.ts";
import type { Offer, Renewed } from "../first-boot/renew-system.ts";
import type { Input, Turn } from "./dialogue.ts";
import { ask, isCancel, isTyped, NOTHING_CHANGED, over, shown } from "./dialogue.ts";

export type RenewRequest =
  { readonly do: "list" } | { readonly do: "renew"; readonly installation: string; readonly agreed: readonly string[] };

type RenewDialogueState =
  | { readonly at: "looking" }
  | { readonly at: "choosing"; readonly offers: readonly Offer[] }
  | { readonly at: "confirm"; readonly words: string; readonly request: RenewRequest }
  | { readonly at: "sent" };

export type RenewTurn = Turn<RenewDialogueState, RenewRequest>;

export const beginRenew = (): RenewTurn => ({
  state: { at: "looking" },
  lines: ["looking at what is installed"],
  request: { do: "list" },
});

export function stepRenew(state: RenewDialogueState, input: Input): RenewTurn {
  if (input.kind === "answer") {
    const { answer } = input;
    if (!answer.ok) return over(...answer.lines);
    return state.at === "looking"
      ? promptForInstallation(answer.json as readonly Offer[])
      : reportOutcome(answer.json as Renewed);
  }
  if (isCancel(input)) return over(NOTHING_CHANGED);
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "choosing": {
      const offer = state.offers.find((_, at) => isTyped(input, String(at + 1)));
      return offer === undefined ? promptForInstallation(state.offers) : promptForConfirmation(offer);
    }
    case "confirm":
      if (!isTyped(input, state.words)) return over(`that is not ${state.words}`, NOTHING_CHANGED);
      return { state: { at: "sent" }, lines: ["renewing"], request: state.request };
  }
}

function promptForInstallation(offers: readonly Offer[]): RenewTurn {
  const [first, ...more] = offers;
  if (first === undefined) return over("no installed Corium is found", NOTHING_CHANGED);
  if (more.length === 0) return promptForConfirmation(first);
  return {
    state: { at: "choosing", offers },
    lines: shown([
      "renew which one?",
      ...offers.map(({ disks, plan }, at) => `  ${at + 1}  ${plan.ok ? plan.value.node : "(refused)"} on ${disks}`),
      "its number, or q to go back:",
    ]),
  };
}

function promptForConfirmation({ disks, plan }: Offer): RenewTurn {
  if (!plan.ok) return over(`${disks} can't be renewed:`, ...formatError(plan.error).split("\n"), NOTHING_CHANGED);
  const { installation, node, summary } = plan.value;
  const words = `renew ${node}`;
  return {
    state: { at: "confirm", words, request: { do: "renew", installation, agreed: summary } },
    lines: shown(["the system is replaced; claim, state and data stay", ...summary, ask(words), "(or q to go back)"]),
  };
}

const reportOutcome = ({ node, isChanged }: Renewed): RenewTurn =>
  isChanged
    ? over(`${node} is renewed: take the medium out, and restart the machine`)
    : over(`${node} has this release already`, NOTHING_CHANGED);
