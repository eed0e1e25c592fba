/**
 * Pure state machine for the rescue menu. The menu offers no shell, and the operator confirms a change by typing a
 * displayed name.
 */
import type { RescueFilesystem } from "../operations/rescue-filesystems.ts";
import type { RescueTargetSystem, RescueInspection } from "../operations/rescue.ts";
import type { DialogueRequestResult, DialogueInput, DialogueStep, LocalResponse } from "./dialogue.ts";
import { formatVolumeKeyPrompt } from "./unlock-dialogue.ts";
import {
  formatConfirmationPrompt,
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

export type RescueMenuResponse =
  | LocalResponse<"look", RescueInspection>
  | LocalResponse<"volumes", readonly string[]>
  /** The lines of output are shown above the menu. */
  | LocalResponse<"reset" | "repair" | "unlock" | "addresses", readonly string[]>
  | LocalResponse<"re-key" | "ask-about-renewal" | "leave", unknown>;

export type RescueMenuState =
  | { readonly at: "looking"; readonly before: readonly string[] }
  | { readonly at: "menu"; readonly inspection: RescueInspection }
  | {
      readonly at: "systems";
      readonly inspection: RescueInspection;
      readonly systems: readonly RescueTargetSystem[];
      readonly to: "re-key" | "reset";
    }
  | { readonly at: "disks"; readonly inspection: RescueInspection; readonly system: RescueTargetSystem }
  | { readonly at: "seeking" }
  /** Waits for systemd to stop the menu. The menu reappears only if that does not happen. */
  | { readonly at: "leaving"; readonly done: string }
  | { readonly at: "volumes"; readonly names: readonly string[] }
  | { readonly at: "key"; readonly name: string }
  | {
      readonly at: "filesystems";
      readonly inspection: RescueInspection;
      readonly filesystems: readonly RescueFilesystem[];
    }
  | {
      readonly at: "confirm";
      readonly inspection: RescueInspection;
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

export function advanceRescueMenu(state: RescueMenuState, input: DialogueInput<RescueMenuResponse>): RescueMenuStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (state.at === "menu") return handleMenuKey(state.inspection, input);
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
      const sent: RescueMenuState = { at: "sent", done: `volume ${name} is unlocked` };
      return { state: sent, lines: ["unlocking the volume"], request: { do: "unlock", name, key: input.text } };
    }
    case "systems": {
      const system = state.systems[number - 1];
      const { inspection, systems, to } = state;
      if (system === undefined) return chooseSystem(inspection, systems, to);
      return to === "reset" ? chooseDisks(inspection, system) : confirmReKey(inspection, system);
    }
    case "disks":
      if (number !== 1 && number !== 2) return chooseDisks(state.inspection, state.system);
      return confirmReset(state.inspection, state.system, number === 2);
    case "filesystems": {
      const found = state.filesystems[number - 1];
      return found === undefined ? chooseFilesystem(state.inspection) : confirmRepair(state.inspection, found);
    }
    case "confirm":
      if (!matchesTypedPhrase(input, state.words))
        return startRescueMenu([`the input does not match "${state.words}"`, NOTHING_CHANGED_MESSAGE]);
      return {
        state: { at: state.request.do === "leave" ? "leaving" : "sent", done: state.done },
        lines: [state.request.do === "repair" ? "working; this can take hours, do not power off" : "working"],
        request: state.request,
      };
  }
}

function handleResponse(state: RescueMenuState, response: DialogueRequestResult<RescueMenuResponse>): RescueMenuStep {
  const before = state.at === "looking" ? state.before : [];
  const done = "done" in state ? state.done : "";
  if (!response.ok) {
    if (state.at !== "looking") return startRescueMenu(formatForTerminal(response.lines));
    const emptyInspection = { isLive: false, hostname: "corium", systems: [], filesystems: [], addresses: [] };
    return showMenu({ ...emptyInspection, problems: response.lines }, before);
  }
  switch (response.do) {
    case "look":
      return showMenu(response.json, before);
    case "volumes":
      return chooseVolume(response.json);
    case "leave":
      return { state, lines: [done] };
    case "re-key":
    case "ask-about-renewal":
      return reportOutcome([done]);
    case "reset":
    case "repair":
    case "unlock":
    case "addresses":
      return reportOutcome([...response.json, done]);
  }
}

const reportOutcome = (lines: readonly string[]): RescueMenuStep =>
  startRescueMenu(formatForTerminal(lines.filter((line) => line !== "")));

function showMenu(inspection: RescueInspection, before: readonly string[]): RescueMenuStep {
  const { systems, addresses, problems, isLive } = inspection;
  return {
    state: { at: "menu", inspection },
    lines: [
      ...before,
      ...formatForTerminal([
        "Corium rescue menu",
        ...(systems.length === 0 ? ["system: no Corium installation found"] : []),
        ...systems.map(
          ({ name, disk, problem }) => `system: ${name} on ${disk}${problem === undefined ? "" : `: ${problem}`}`,
        ),
        ...(addresses.length === 0 ? ["address: none"] : addresses.map((line) => `address: ${line}`)),
        ...problems.map((line) => `problem: ${line}`),
        ...(isLive ? ["  w  renew: replace the system from this boot media; keep claim, state and data"] : []),
        "  k  re-key: get a new claim code; the node stays in its cluster",
        "  x  reset: erase the node's identity and k0s data so it can be claimed again",
        "  n  network: request IP addresses again",
        "  f  filesystems: check and repair",
        ...(isLive ? [] : ["  u  unlock an encrypted volume"]),
        `  s  start the ${isLive ? "live system" : "node"}`,
        "  r  reboot the machine",
        "  o  power off the machine",
        ...(inspection.isEncrypted === true ? ["this node is encrypted: k, n, f and u need its recovery key"] : []),
        "type a letter, then press Enter:",
      ]),
    ],
  };
}

function handleMenuKey(inspection: RescueInspection, input: DialogueInput): RescueMenuStep {
  if (input.kind === "timeout" || input.kind === "junk") return { state: { at: "menu", inspection }, lines: [] };
  const name =
    inspection.systems.length === 1 ? (inspection.systems[0]?.name ?? "corium") : inspection.hostname || "corium";
  const leave = (way: "start" | "reboot" | "poweroff", what: string): RescueMenuStep =>
    promptForConfirmation(inspection, name, [`this will ${what}`], { do: "leave", way }, "request sent");
  switch (input.kind === "text" ? input.text.toLowerCase() : "") {
    case "w":
      if (!inspection.isLive) return startRescueMenu(["to renew a node, use the rescue menu of the boot media"]);
      return { state: { at: "sent", done: "" }, lines: [], request: { do: "ask-about-renewal" } };
    case "k":
      return chooseSystem(inspection, inspection.systems, "re-key");
    case "x":
      return chooseSystem(inspection, inspection.systems, "reset");
    case "n":
      return promptForConfirmation(
        inspection,
        name,
        ["this will request new IP addresses on all network interfaces"],
        { do: "addresses" },
        "",
      );
    case "f":
      return chooseFilesystem(inspection);
    case "u":
      return { state: { at: "seeking" }, lines: ["checking for locked volumes"], request: { do: "volumes" } };
    case "s":
      return leave(
        "start",
        `leave the rescue menu and start the ${inspection.isLive ? "live system" : "node"} normally`,
      );
    case "r":
      return leave("reboot", "reboot the machine");
    case "o":
      return leave("poweroff", "power off the machine");
    default:
      return startRescueMenu();
  }
}

function chooseSystem(
  inspection: RescueInspection,
  systems: readonly RescueTargetSystem[],
  to: "re-key" | "reset",
): RescueMenuStep {
  const [first] = systems;
  if (first === undefined) return startRescueMenu([`no Corium installation found to ${to}`, NOTHING_CHANGED_MESSAGE]);
  if (systems.length === 1) return to === "reset" ? chooseDisks(inspection, first) : confirmReKey(inspection, first);
  return {
    state: { at: "systems", inspection, systems, to },
    lines: formatForTerminal([
      `which installation do you want to ${to}?`,
      ...systems.map(({ name, disk, device }, at) => `  ${at + 1}  ${name}: ${device} on ${disk}`),
      "type its number, or q to go back:",
    ]),
  };
}

const DATA_DISKS_NEED_KEY_LINES = [
  "keeping them needs the recovery key, because the TPM would unlock them for",
  "whoever claims the node next; without the key, the reset also wipes them",
];

function chooseDisks(inspection: RescueInspection, system: RescueTargetSystem): RescueMenuStep {
  const { name, problem } = system;
  if (problem !== undefined)
    return startRescueMenu(formatForTerminal([`cannot reset ${name}: ${problem}`, NOTHING_CHANGED_MESSAGE]));
  return {
    state: { at: "disks", inspection, system },
    lines: formatForTerminal([
      `reset ${name}: keep or wipe its data disks?`,
      "  1  keep them and their data",
      "  2  wipe them",
      ...(inspection.isEncrypted === true ? DATA_DISKS_NEED_KEY_LINES : []),
      "type a number, or q to go back:",
    ]),
  };
}

function confirmReset(
  inspection: RescueInspection,
  { name, device }: RescueTargetSystem,
  isWipingDisks: boolean,
): RescueMenuStep {
  const lines = [
    `reset ${name}: this will erase its k0s data, documents, keys and claim`,
    `its data disks are ${isWipingDisks ? "WIPED" : "kept"}; the installed system is kept`,
  ];
  const done = `${name} will be reset the next time it boots from its own disk`;
  return promptForConfirmation(inspection, name, lines, { do: "reset", device, isWipingDisks }, done);
}

function confirmReKey(inspection: RescueInspection, { name, device, problem }: RescueTargetSystem): RescueMenuStep {
  if (problem !== undefined)
    return startRescueMenu(formatForTerminal([`cannot re-key ${name}: ${problem}`, NOTHING_CHANGED_MESSAGE]));
  const done = "re-keyed: after a normal boot, every console shows a new claim code";
  const lines = [
    `re-key ${name}: the node stops trusting its operator CA and can be claimed again`,
    "its cluster membership, disks and documents are kept",
  ];
  return promptForConfirmation(inspection, name, lines, { do: "re-key", device }, done);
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
      "number of the volume to unlock, or q to go back:",
    ]),
  };
}

const promptForKey = (name: string): RescueMenuStep => ({
  state: { at: "key", name },
  lines: formatVolumeKeyPrompt(name),
  isHidden: true,
});

function chooseFilesystem(inspection: RescueInspection): RescueMenuStep {
  const { filesystems } = inspection;
  if (filesystems.length === 0)
    return startRescueMenu(["no filesystem of a Corium installation found", NOTHING_CHANGED_MESSAGE]);
  return {
    state: { at: "filesystems", inspection, filesystems },
    lines: formatForTerminal([
      "filesystems of Corium installations:",
      ...filesystems.map(
        (each, at) => `  ${at + 1}  ${each.device}  ${describeFilesystem(each)}: ${describeStatus(each)}`,
      ),
      "number of the filesystem to check and repair, or q to go back:",
    ]),
  };
}

const describeFilesystem = (found: RescueFilesystem): string =>
  found.what === "storage" ? `${found.type} for ${found.mountPoint}` : `${found.what} on ${found.disk}`;

const describeStatus = (found: RescueFilesystem): string =>
  repairBlocker(found) ?? (found.isMounted ? "mounted" : "not mounted");

/** The document's filesystems can be unmounted for a repair, but the running system needs its own. */
const repairBlocker = ({ what, isMounted, problem }: RescueFilesystem): string | undefined =>
  isMounted && what !== "storage" ? "mounted, already checked before mounting" : problem;

function confirmRepair(inspection: RescueInspection, found: RescueFilesystem): RescueMenuStep {
  const blocker = repairBlocker(found);
  if (blocker !== undefined)
    return startRescueMenu(formatForTerminal([`${found.device}: ${blocker}`, NOTHING_CHANGED_MESSAGE]));
  const words = found.device.replace(/^\/dev\/(mapper\/)?/, "");
  const action = found.isMounted ? "unmount, check and repair" : "check and repair";
  const target = found.what === "storage" ? `${found.device} (${found.mountPoint})` : found.device;
  const lines = [`this will ${action} ${target}; damaged data may be lost`];
  return promptForConfirmation(
    inspection,
    words,
    lines,
    { do: "repair", device: found.device },
    `${found.device} was checked`,
  );
}

const promptForConfirmation = (
  inspection: RescueInspection,
  words: string,
  lines: readonly string[],
  request: RescueMenuRequest,
  done: string,
): RescueMenuStep => ({
  state: { at: "confirm", inspection, words, request, done },
  lines: formatForTerminal([...lines, formatConfirmationPrompt(words), "(or q to go back)"]),
});
