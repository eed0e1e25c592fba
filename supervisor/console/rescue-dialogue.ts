/**
 * Pure state machine for the rescue menu. The menu offers no shell, and the operator confirms a change by typing a
 * displayed name.
 */
import type { RescueFilesystem, InstalledSystem, RescueInspection } from "../operations/rescue.ts";
import type { DialogueResponse, DialogueInput, DialogueStep } from "./dialogue.ts";
import { formatVolumeKeyPrompt } from "./unlock-dialogue.ts";
import {
  formatTypePrompt,
  isCancelInput,
  matchesTypedPhrase,
  NOTHING_CHANGED_MESSAGE,
  formatForTerminal,
} from "./dialogue.ts";

export type RescueMenuRequest =
  | { readonly do: "look" }
  | { readonly do: "re-key"; readonly device: string }
  | { readonly do: "reset"; readonly device: string; readonly isWipingDisks: boolean }
  | { readonly do: "repair"; readonly device: string }
  | { readonly do: "volumes" }
  /** Starts the separate renewal dialogue (renew-dialogue.ts). */
  | { readonly do: "ask-about-renewal" }
  | { readonly do: "unlock"; readonly name: string; readonly key: string }
  | { readonly do: "addresses" }
  | { readonly do: "leave"; readonly way: "start" | "reboot" | "poweroff" };

export type RescueMenuState =
  | { readonly at: "looking"; readonly before: readonly string[] }
  | { readonly at: "menu"; readonly sight: RescueInspection }
  | {
      readonly at: "systems";
      readonly sight: RescueInspection;
      readonly systems: readonly InstalledSystem[];
      readonly to: "re-key" | "reset";
    }
  | { readonly at: "disks"; readonly sight: RescueInspection; readonly system: InstalledSystem }
  | { readonly at: "seeking" }
  /** Waits for systemd to stop the menu. The menu reappears only if that does not happen. */
  | { readonly at: "leaving"; readonly done: string }
  | { readonly at: "volumes"; readonly names: readonly string[] }
  | { readonly at: "key"; readonly name: string }
  | { readonly at: "filesystems"; readonly sight: RescueInspection; readonly filesystems: readonly RescueFilesystem[] }
  | {
      readonly at: "confirm";
      readonly sight: RescueInspection;
      readonly words: string;
      readonly request: RescueMenuRequest;
      readonly done: string;
    }
  | { readonly at: "sent"; readonly done: string };

export type RescueMenuStep = DialogueStep<RescueMenuState, RescueMenuRequest>;

/** Starts the rescue menu. The lines in `before`, usually the result of the last action, are shown above it. */
export const startRescueMenu = (before: readonly string[] = []): RescueMenuStep => ({
  state: { at: "looking", before },
  lines: [],
  request: { do: "look" },
});

export function advanceRescueMenu(state: RescueMenuState, input: DialogueInput): RescueMenuStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (state.at === "menu") return handleMenuKey(state.sight, input);
  if (state.at === "leaving") return input.kind === "timeout" ? startRescueMenu() : { state, lines: [] };
  if (isCancelInput(input)) return startRescueMenu([NOTHING_CHANGED_MESSAGE]);
  const number = input.kind === "text" && /^[1-9]\d?$/.test(input.text) ? Number(input.text) : 0;
  switch (state.at) {
    case "looking":
    case "seeking":
    case "sent":
      return { state, lines: [] };
    case "volumes": {
      const name = state.names[number - 1];
      return name === undefined ? chooseVolume(state.names) : promptForKey(name);
    }
    case "key": {
      const { name } = state;
      if (input.kind !== "text") return promptForKey(name);
      const sent: RescueMenuState = { at: "sent", done: `volume ${name} is open` };
      return { state: sent, lines: ["opening it"], request: { do: "unlock", name, key: input.text } };
    }
    case "systems": {
      const system = state.systems[number - 1];
      const { sight, systems, to } = state;
      if (system === undefined) return chooseSystem(sight, systems, to);
      return to === "reset" ? chooseDisks(sight, system) : confirmReKey(sight, system);
    }
    case "disks":
      if (number !== 1 && number !== 2) return chooseDisks(state.sight, state.system);
      return confirmReset(state.sight, state.system, number === 2);
    case "filesystems": {
      const found = state.filesystems[number - 1];
      return found === undefined ? chooseFilesystem(state.sight) : confirmRepair(state.sight, found);
    }
    case "confirm":
      if (!matchesTypedPhrase(input, state.words))
        return startRescueMenu([`that is not ${state.words}`, NOTHING_CHANGED_MESSAGE]);
      return {
        state: { at: state.request.do === "leave" ? "leaving" : "sent", done: state.done },
        lines: ["working"],
        request: state.request,
      };
  }
}

function handleResponse(state: RescueMenuState, response: DialogueResponse): RescueMenuStep {
  if (state.at === "looking") {
    if (response.ok) return showMenu(response.json as RescueInspection, state.before);
    const emptyInspection = { isLive: false, hostname: "corium", systems: [], filesystems: [], addresses: [] };
    return showMenu({ ...emptyInspection, problems: response.lines }, state.before);
  }
  if (!response.ok) return startRescueMenu(formatForTerminal(response.lines));
  if (state.at === "leaving") return { state, lines: [state.done] };
  if (state.at === "seeking") return chooseVolume(response.json as readonly string[]);
  const outputLines = Array.isArray(response.json) ? response.json.filter((line) => typeof line === "string") : [];
  return startRescueMenu(
    formatForTerminal([...outputLines, state.at === "sent" ? state.done : ""].filter((line) => line !== "")),
  );
}

function showMenu(sight: RescueInspection, before: readonly string[]): RescueMenuStep {
  const { systems, addresses, problems, isLive } = sight;
  return {
    state: { at: "menu", sight },
    lines: [
      ...before,
      ...formatForTerminal([
        "Corium rescue menu",
        ...(systems.length === 0 ? ["system: no installed Corium is found"] : []),
        ...systems.map(
          ({ name, disk, problem }) => `system: ${name} on ${disk}${problem === undefined ? "" : `: ${problem}`}`,
        ),
        ...(addresses.length === 0 ? ["address: none"] : addresses.map((line) => `address: ${line}`)),
        ...problems.map((line) => `problem: ${line}`),
        ...(isLive ? ["  w  renew: the system is replaced by this medium's; claim, state and data stay"] : []),
        "  k  re-key: the node shows a new claim code; its cluster is kept",
        "  x  reset: the node forgets what it is, and can be claimed anew",
        "  n  network: ask for addresses again",
        "  f  file systems: check and repair",
        ...(isLive ? [] : ["  u  unlock an encrypted volume"]),
        `  s  start the ${isLive ? "live system" : "node"}`,
        "  r  restart the machine",
        "  o  switch it off",
        "a letter, then Enter:",
      ]),
    ],
  };
}

function handleMenuKey(sight: RescueInspection, input: DialogueInput): RescueMenuStep {
  if (input.kind === "timeout" || input.kind === "junk") return { state: { at: "menu", sight }, lines: [] };
  const name = sight.systems.length === 1 ? (sight.systems[0]?.name ?? "corium") : sight.hostname || "corium";
  const leave = (way: "start" | "reboot" | "poweroff", what: string): RescueMenuStep =>
    promptForConfirmation(sight, name, [`this will ${what}`], { do: "leave", way }, "asked for");
  switch (input.kind === "text" ? input.text.toLowerCase() : "") {
    case "w":
      if (!sight.isLive) return startRescueMenu(["a node is renewed from the rescue menu of a medium"]);
      return { state: { at: "sent", done: "" }, lines: [], request: { do: "ask-about-renewal" } };
    case "k":
      return chooseSystem(sight, sight.systems, "re-key");
    case "x":
      return chooseSystem(sight, sight.systems, "reset");
    case "n":
      return promptForConfirmation(sight, name, ["all links ask for their addresses again"], { do: "addresses" }, "");
    case "f":
      return chooseFilesystem(sight);
    case "u":
      return { state: { at: "seeking" }, lines: ["looking for locked volumes"], request: { do: "volumes" } };
    case "s":
      return leave("start", `start the ${sight.isLive ? "live system" : "node"} as if nobody had asked for this menu`);
    case "r":
      return leave("reboot", "restart the machine");
    case "o":
      return leave("poweroff", "switch the machine off");
    default:
      return startRescueMenu();
  }
}

function chooseSystem(
  sight: RescueInspection,
  systems: readonly InstalledSystem[],
  to: "re-key" | "reset",
): RescueMenuStep {
  const [first] = systems;
  if (first === undefined) return startRescueMenu([`there is nothing to ${to}`, NOTHING_CHANGED_MESSAGE]);
  if (systems.length === 1) return to === "reset" ? chooseDisks(sight, first) : confirmReKey(sight, first);
  return {
    state: { at: "systems", sight, systems, to },
    lines: formatForTerminal([
      `${to} which one?`,
      ...systems.map(({ name, disk, device }, at) => `  ${at + 1}  ${name}: ${device} of ${disk}`),
      "its number, or q to go back:",
    ]),
  };
}

function chooseDisks(sight: RescueInspection, system: InstalledSystem): RescueMenuStep {
  const { name, problem } = system;
  if (problem !== undefined)
    return startRescueMenu(formatForTerminal([`${name} can't be reset: ${problem}`, NOTHING_CHANGED_MESSAGE]));
  return {
    state: { at: "disks", sight, system },
    lines: formatForTerminal([
      `reset ${name}: what about its data disks?`,
      "  1  keep them, with what is on them",
      "  2  wipe them",
      "a number, or q to go back:",
    ]),
  };
}

function confirmReset(
  sight: RescueInspection,
  { name, device }: InstalledSystem,
  isWipingDisks: boolean,
): RescueMenuStep {
  const lines = [
    `reset ${name}: k0s with its data, documents, keys and claim are erased`,
    `its data disks are ${isWipingDisks ? "WIPED" : "kept"}; the installed system stays`,
  ];
  const done = `${name} is reset at its next start from its own disk`;
  return promptForConfirmation(sight, name, lines, { do: "reset", device, isWipingDisks }, done);
}

function confirmReKey(sight: RescueInspection, { name, device, problem }: InstalledSystem): RescueMenuStep {
  if (problem !== undefined)
    return startRescueMenu(formatForTerminal([`${name} can't be re-keyed: ${problem}`, NOTHING_CHANGED_MESSAGE]));
  const done = "re-keyed: started normally, it shows a new claim code on every console";
  const lines = [
    `re-key ${name}: its operator CA commands it no more, and it can be claimed again`,
    "cluster, disks and documents are kept",
  ];
  return promptForConfirmation(sight, name, lines, { do: "re-key", device }, done);
}

function chooseVolume(names: readonly string[]): RescueMenuStep {
  const [only, ...more] = names;
  if (only === undefined) return startRescueMenu(["no volume is locked", NOTHING_CHANGED_MESSAGE]);
  if (more.length === 0) return promptForKey(only);
  return {
    state: { at: "volumes", names },
    lines: formatForTerminal([
      "locked volumes:",
      ...names.map((name, at) => `  ${at + 1}  ${name}`),
      "number of the one to open, or q to go back:",
    ]),
  };
}

const promptForKey = (name: string): RescueMenuStep => ({
  state: { at: "key", name },
  lines: formatVolumeKeyPrompt(name),
  isHidden: true,
});

function chooseFilesystem(sight: RescueInspection): RescueMenuStep {
  const { filesystems } = sight;
  if (filesystems.length === 0)
    return startRescueMenu(["no file system of an installed Corium is found", NOTHING_CHANGED_MESSAGE]);
  return {
    state: { at: "filesystems", sight, filesystems },
    lines: formatForTerminal([
      "file systems of installed systems:",
      ...filesystems.map(
        (each, at) =>
          `  ${at + 1}  ${each.device}  ${each.what} on ${each.disk}: ${repairBlocker(each) ?? "not mounted"}`,
      ),
      "number of the one to check and repair, or q to go back:",
    ]),
  };
}

const repairBlocker = ({ isMounted, problem }: RescueFilesystem): string | undefined =>
  isMounted ? "mounted, checked before that" : problem;

function confirmRepair(sight: RescueInspection, found: RescueFilesystem): RescueMenuStep {
  const blocker = repairBlocker(found);
  if (blocker !== undefined)
    return startRescueMenu(formatForTerminal([`${found.device}: ${blocker}`, NOTHING_CHANGED_MESSAGE]));
  const words = found.device.replace(/^\/dev\//, "");
  const lines = [`check ${found.device} and repair whatever is found; what is damaged may be lost`];
  return promptForConfirmation(
    sight,
    words,
    lines,
    { do: "repair", device: found.device },
    `${found.device} was checked`,
  );
}

const promptForConfirmation = (
  sight: RescueInspection,
  words: string,
  lines: readonly string[],
  request: RescueMenuRequest,
  done: string,
): RescueMenuStep => ({
  state: { at: "confirm", sight, words, request, done },
  lines: formatForTerminal([...lines, formatTypePrompt(words), "(or q to go back)"]),
});
