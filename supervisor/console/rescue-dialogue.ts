/** The rescue menu. It offers no shell, and the operator confirms a change by typing a displayed name. */
import type { RescueFilesystem } from "../operations/rescue-filesystems.ts";
import type { RescueTargetSystem, RescueInspection } from "../operations/rescue.ts";
import { promptForVolumeKey } from "./unlock-dialogue.ts";
import {
  type Dialogue,
  type DialogueInput,
  type Lines,
  type LocalResponse,
  type LocalSender,
  NOTHING_CHANGED_MESSAGE,
  chooseOne,
  confirm,
  endDialogue,
  promptForKey,
  promptForNumber,
  runNested,
  send,
  typedText,
  waitToBeStopped,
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

type RescueDialogue = Dialogue<RescueMenuRequest>;

const execute: LocalSender<RescueMenuRequest, RescueMenuResponse> = send;

const EMPTY_INSPECTION = { isLive: false, hostname: "corium", systems: [], filesystems: [], addresses: [] };

/** The menu never ends. The outcome of each action is shown above it. */
export function* startRescueMenu(): RescueDialogue {
  for (let outcome: Lines = []; ;) {
    const found = yield* execute({ do: "look" });
    const inspection = found.ok ? found.json : { ...EMPTY_INSPECTION, problems: found.lines };
    let input: DialogueInput = yield { lines: [...outcome.filter((line) => line !== ""), ...renderMenu(inspection)] };
    while (input.kind === "timeout" || input.kind === "junk") input = yield { lines: [] };
    outcome = yield* runNested(runAction(typedText(input).toLowerCase(), inspection));
  }
}

function renderMenu(inspection: RescueInspection): Lines {
  const { systems, addresses, problems, isLive } = inspection;
  return [
    "Corium rescue menu",
    "health: stopped: the node does not run while this menu is open",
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
  ];
}

function* runAction(key: string, inspection: RescueInspection): RescueDialogue {
  const { systems, hostname, isLive } = inspection;
  const name = (systems.length === 1 ? systems[0]?.name : hostname) || "corium";
  switch (key) {
    case "w": {
      if (!isLive) return ["to renew a node, use the rescue menu of the boot media"];
      const renewed = yield* execute({ do: "ask-about-renewal" });
      return renewed.ok ? [] : renewed.lines;
    }
    case "k":
      return yield* reKey(inspection);
    case "x":
      return yield* reset(inspection);
    case "n": {
      yield* confirm(name, "this will request new IP addresses on all network interfaces");
      const requested = yield* execute({ do: "addresses" }, "working");
      return requested.ok ? requested.json : requested.lines;
    }
    case "f":
      return yield* repair(inspection);
    case "u":
      return yield* unlockVolume();
    case "s":
      return yield* leave(
        name,
        "start",
        `leave the rescue menu and start the ${isLive ? "live system" : "node"} normally`,
      );
    case "r":
      return yield* leave(name, "reboot", "reboot the machine");
    case "o":
      return yield* leave(name, "poweroff", "power off the machine");
    default:
      return [];
  }
}

function* leave(name: string, way: "start" | "reboot" | "poweroff", effect: string): RescueDialogue {
  yield* confirm(name, `this will ${effect}`);
  const response = yield* execute({ do: "leave", way }, "working");
  return response.ok ? yield* waitToBeStopped("request sent") : response.lines;
}

function* chooseSystem({ systems }: RescueInspection, to: "re-key" | "reset"): Dialogue<never, RescueTargetSystem> {
  const system = yield* chooseOne(
    systems,
    `no Corium installation found to ${to}`,
    promptForNumber(
      `which installation do you want to ${to}?`,
      systems,
      ({ name, disk, device }) => `${name}: ${device} on ${disk}`,
    ),
  );
  if (system.problem === undefined) return system;
  return yield* endDialogue([`cannot ${to} ${system.name}: ${system.problem}`, NOTHING_CHANGED_MESSAGE]);
}

function* reKey(inspection: RescueInspection): RescueDialogue {
  const { name, device } = yield* chooseSystem(inspection, "re-key");
  yield* confirm(
    name,
    `re-key ${name}: the node stops trusting its operator CA and can be claimed again`,
    "its cluster membership, disks and documents are kept",
  );
  const response = yield* execute({ do: "re-key", device }, "working");
  return response.ok ? ["re-keyed: after a normal boot, every console shows a new claim code"] : response.lines;
}

const DATA_DISKS_NEED_KEY_LINES = [
  "keeping them needs the recovery key, because the TPM would unlock them for",
  "whoever claims the node next; without the key, the reset also wipes them",
];

function* reset(inspection: RescueInspection): RescueDialogue {
  const { name, device } = yield* chooseSystem(inspection, "reset");
  const key = yield* promptForKey(
    ["1", "2"],
    [
      `reset ${name}: keep or wipe its data disks?`,
      "  1  keep them and their data",
      "  2  wipe them",
      ...(inspection.isEncrypted === true ? DATA_DISKS_NEED_KEY_LINES : []),
      "type a number, or q to go back:",
    ],
  );
  const isWipingDisks = key === "2";
  yield* confirm(
    name,
    `reset ${name}: this will erase its k0s data, documents, keys and claim`,
    `its data disks are ${isWipingDisks ? "WIPED" : "kept"}; the installed system is kept`,
  );
  const response = yield* execute({ do: "reset", device, isWipingDisks }, "working");
  return response.ok
    ? [...response.json, `${name} will be reset the next time it boots from its own disk`]
    : response.lines;
}

function* unlockVolume(): RescueDialogue {
  const names = yield* execute({ do: "volumes" }, "checking for locked volumes");
  if (!names.ok) return names.lines;
  const name = yield* chooseOne(
    names.json,
    "no volume is locked",
    promptForNumber("locked volumes:", names.json, String, "number of the volume to unlock"),
  );
  const key = yield* promptForVolumeKey(name);
  const response = yield* execute({ do: "unlock", name, key }, "unlocking the volume");
  return response.ok ? [...response.json, `volume ${name} is unlocked`] : response.lines;
}

function* repair({ filesystems }: RescueInspection): RescueDialogue {
  if (filesystems.length === 0) return ["no filesystem of a Corium installation found", NOTHING_CHANGED_MESSAGE];
  const found = yield* promptForNumber(
    "filesystems of Corium installations:",
    filesystems,
    (each) => `${each.device}  ${describeFilesystem(each)}: ${describeStatus(each)}`,
    "number of the filesystem to check and repair",
  );
  const { device } = found;
  const blocker = repairBlocker(found);
  if (blocker !== undefined) return [`${device}: ${blocker}`, NOTHING_CHANGED_MESSAGE];
  const action = found.isMounted ? "unmount, check and repair" : "check and repair";
  const target = found.what === "storage" ? `${device} (${found.mountPoint})` : device;
  yield* confirm(device.replace(/^\/dev\/(mapper\/)?/, ""), `this will ${action} ${target}; damaged data may be lost`);
  const response = yield* execute({ do: "repair", device }, "working; this can take hours, do not power off");
  return response.ok ? [...response.json, `${device} was checked`] : response.lines;
}

const describeFilesystem = (found: RescueFilesystem): string =>
  found.what === "storage" ? `${found.type} for ${found.mountPoint}` : `${found.what} on ${found.disk}`;

const describeStatus = (found: RescueFilesystem): string =>
  repairBlocker(found) ?? (found.isMounted ? "mounted" : "not mounted");

/** The document's filesystems can be unmounted for a repair, but the running system needs its own. */
const repairBlocker = ({ what, isMounted, problem }: RescueFilesystem): string | undefined =>
  isMounted && what !== "storage" ? "mounted, already checked before mounting" : problem;
