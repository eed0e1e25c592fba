/** The keys of the status screen. On an encrypted node, each one needs the recovery key unless it is in `FREE_KEYS`. */
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import { startBootstrapRetryDialogue, startOpenApiPortDialogue, startPowerDialogue } from "./action-dialogue.ts";
import { startAddressDialogue } from "./address-dialogue.ts";
import { startRaidStartDialogue } from "./array-dialogue.ts";
import { type DatabaseRequest, startDatabaseRestoreDialogue } from "./database-dialogue.ts";
import { DIALOGUE_INPUT_TIMEOUT_MS, type DialogueRequestResult, formatForTerminal } from "./dialogue.ts";
import { displayedNodeName, hasLockedVolume, isNodeInService, renderFullStatusLines } from "./frame.ts";
import type { LocalApiGetter } from "./gather.ts";
import { startInstallDialogue } from "./install-dialogue.ts";
import type { ConsoleView } from "./model.ts";
import { type MovedOrCloneDecision, startMovedOrCloneDialogue } from "./moved-or-clone-dialogue.ts";
import { startPreviousDocumentDialogue } from "./previous-dialogue.ts";
import { type RecoveryKeyPromptPorts, promptForRecoveryKey } from "./recovery-key-gate.ts";
import type { ApiDialogue, ConsoleApiCaller } from "./request.ts";
import { runDialogue } from "./run-dialogue.ts";
import type { LineBufferedTerminal } from "./terminal.ts";
import { startSetTimeDialogue } from "./time-dialogue.ts";
import { isKeyLike } from "./typed-line.ts";
import { startUnlockDialogue } from "./unlock-dialogue.ts";
import { loadConsoleDetailView } from "./views.ts";
import { renderFullRepaint, renderSerialOutput } from "./writer.ts";

export interface ConsoleActionPorts extends RecoveryKeyPromptPorts {
  readonly terminal: LineBufferedTerminal;
  readonly get: LocalApiGetter;
  readonly call: ConsoleApiCaller;
  readonly decideMovedOrClone: (decision: MovedOrCloneDecision) => Promise<DialogueRequestResult>;
  readonly handleDatabaseRequest: (request: DatabaseRequest) => Promise<DialogueRequestResult>;
  readonly collectView: () => Promise<ConsoleView>;
}

interface ConsoleAction {
  readonly help: string;
  readonly isAvailable?: (view: ConsoleView) => boolean;
  /** Set if the action only prints lines. A serial console then does not repeat the status below them. */
  readonly isDetailView?: true;
  readonly run: (view: ConsoleView, ports: ConsoleActionPorts) => Promise<void>;
}

/** Anyone at the machine can reboot it or turn it off with its power button. */
const FREE_KEYS: readonly string[] = ["p"];

const DETAIL_VIEW_ROWS = 22;

const apiDialogue =
  (start: (name: string, isInService: boolean) => ApiDialogue): ConsoleAction["run"] =>
  (view, { terminal, call, signal }) =>
    runDialogue(terminal, start(displayedNodeName(view), isNodeInService(view)), { perform: call, signal });

const detailView = (key: string, help: string, progress?: string): ConsoleAction => ({
  help,
  isDetailView: true,
  run: async (view, ports) => {
    if (progress !== undefined) await ports.terminal.write(renderSerialOutput([progress]));
    await showLines((await loadConsoleDetailView(key, ports.get)) ?? [], view, ports);
  },
});

const ACTIONS: ReadonlyMap<string, ConsoleAction> = new Map(
  Object.entries<ConsoleAction>({
    l: detailView("l", "show recent warnings"),
    d: detailView("d", "list the disks"),
    n: detailView("n", "show and check the network", "checking the network; this can take 15 seconds"),
    c: detailView("c", "compare the node with its document"),
    a: { help: "start a stopped RAID array", run: apiDialogue(startRaidStartDialogue) },
    b: {
      help: "say whether the disk was moved or cloned",
      isAvailable: ({ diskMove }) => diskMove !== undefined,
      run: (view, { terminal, decideMovedOrClone, signal }) =>
        runDialogue(terminal, startMovedOrCloneDialogue(displayedNodeName(view)), {
          perform: decideMovedOrClone,
          signal,
        }),
    },
    e: { help: "set a static address, or add a DHCP lease", run: apiDialogue(startAddressDialogue) },
    f: { help: "open the API port in the firewall", run: apiDialogue(startOpenApiPortDialogue) },
    i: {
      help: "install Corium on a disk",
      isAvailable: ({ boot }) => boot?.mode === "live",
      run: (view, ports) =>
        apiDialogue(() => startInstallDialogue(generateRecoveryKey(ports.host.random)))(view, ports),
    },
    k: {
      help: "restore a damaged database from its copy",
      run: (view, { terminal, handleDatabaseRequest, signal }) =>
        runDialogue(terminal, startDatabaseRestoreDialogue(displayedNodeName(view)), {
          perform: handleDatabaseRequest,
          signal,
        }),
    },
    p: { help: "reboot or shut down", run: apiDialogue(startPowerDialogue) },
    r: {
      help: "apply the previous document",
      isAvailable: isNodeInService,
      run: apiDialogue(startPreviousDocumentDialogue),
    },
    s: { help: "set the clock", run: apiDialogue(startSetTimeDialogue) },
    t: { help: "retry a failed installation or first boot", run: apiDialogue(startBootstrapRetryDialogue) },
    u: { help: "unlock an encrypted volume", isAvailable: hasLockedVolume, run: apiDialogue(startUnlockDialogue) },
    v: {
      help: "show the whole status",
      isDetailView: true,
      run: async (view, ports) =>
        showLines(formatForTerminal(renderFullStatusLines(await ports.collectView())), view, ports),
    },
  }),
);

/** Runs the action that belongs to `key`, or lists the keys. Returns true if the whole status must be printed again. */
export async function runConsoleAction(key: string, view: ConsoleView, ports: ConsoleActionPorts): Promise<boolean> {
  const action = ACTIONS.get(key);
  if (action === undefined || action.isAvailable?.(view) === false) {
    if (isKeyLike(key)) await showLines(listKeys(view), view, ports);
    return false;
  }
  if (!FREE_KEYS.includes(key) && !(await authorize(view, ports))) return true;
  await action.run(view, ports);
  return action.isDetailView !== true;
}

const listKeys = (view: ConsoleView): readonly string[] => [
  "type a key, then press Enter; Enter alone shows the status again",
  ...[...ACTIONS]
    .filter(([, action]) => action.isAvailable?.(view) !== false)
    .map(([key, { help }]) => `  ${key}  ${help}`),
  ...(view.isKeyRequired === true ? [`all keys except ${FREE_KEYS.join(", ")} need the recovery key`] : []),
];

async function authorize(view: ConsoleView, ports: ConsoleActionPorts): Promise<boolean> {
  if (view.boot?.encryption === undefined) return true;
  // A blank node may have got an owner since the view was collected.
  const isKeyRequired = view.isKeyRequired ?? (await ports.collectView()).isKeyRequired;
  return isKeyRequired !== true || promptForRecoveryKey(ports, view.boot);
}

/** On a screen, each page stays until the next line is typed. A serial console keeps scrolling. */
async function showLines(lines: readonly string[], view: ConsoleView, ports: ConsoleActionPorts): Promise<void> {
  const { terminal, host, signal } = ports;
  if (!terminal.isScreen) return terminal.write(renderSerialOutput(lines));
  const rows = formatForTerminal(lines);
  const rest = rows.slice(DETAIL_VIEW_ROWS);
  const foot = rest.length > 0 ? "press Enter for more" : "press Enter to go back";
  await terminal.write(renderFullRepaint([...rows.slice(0, DETAIL_VIEW_ROWS), "", foot]));
  // An encrypted node does not leave details on the screen for the next person who walks by.
  const untilMs = view.boot?.encryption === undefined ? Infinity : host.clock.monotonicMs() + DIALOGUE_INPUT_TIMEOUT_MS;
  while (!terminal.hasLine() && !signal.aborted && host.clock.monotonicMs() < untilMs)
    await terminal.pause(DIALOGUE_INPUT_TIMEOUT_MS);
  // Any other line stays in the queue, because it may be the key for the next view.
  if (!terminal.isEmptyNext()) return;
  await terminal.nextLine(0);
  if (rest.length > 0) await showLines(rest, view, ports);
}
