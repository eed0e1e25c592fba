/** The keys of the status screen. On an encrypted node, each one needs the recovery key unless it is in `FREE_KEYS`. */
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import {
  advancePowerOrRetryDialogue,
  startBootstrapRetryDialogue,
  startOpenApiPortDialogue,
  startPowerDialogue,
} from "./action-dialogue.ts";
import { advanceArrayDialogue, startRaidStartDialogue } from "./array-dialogue.ts";
import {
  DIALOGUE_INPUT_TIMEOUT_MS,
  type DialogueInput,
  type DialogueRequestResult,
  type DialogueStep,
  formatForTerminal,
} from "./dialogue.ts";
import { displayedNodeName, hasLockedVolume, isNodeInService, renderFullStatusLines } from "./frame.ts";
import type { LocalApiGetter } from "./gather.ts";
import { advanceInstallDialogue, startInstallDialogue } from "./install-dialogue.ts";
import type { ConsoleView } from "./model.ts";
import {
  type MovedOrCloneDecision,
  advanceMovedOrCloneDialogue,
  startMovedOrCloneDialogue,
} from "./moved-or-clone-dialogue.ts";
import { advancePreviousDocumentDialogue, startPreviousDocumentDialogue } from "./previous-dialogue.ts";
import { type RecoveryKeyPromptPorts, promptForRecoveryKey } from "./recovery-key-gate.ts";
import type { ConsoleApiCaller, ConsoleApiRequest, ResponseTo } from "./request.ts";
import { runDialogue } from "./run-dialogue.ts";
import type { LineBufferedTerminal } from "./terminal.ts";
import { advanceSetTimeDialogue, startSetTimeDialogue } from "./time-dialogue.ts";
import { advanceUnlockDialogue, startUnlockDialogue } from "./unlock-dialogue.ts";
import { DETAIL_VIEW_KEYS, loadConsoleDetailView } from "./views.ts";
import { renderFullRepaint, renderSerialOutput } from "./writer.ts";

export interface ConsoleActionPorts extends RecoveryKeyPromptPorts {
  readonly terminal: LineBufferedTerminal;
  readonly get: LocalApiGetter;
  readonly call: ConsoleApiCaller;
  readonly decideMovedOrClone: (decision: MovedOrCloneDecision) => Promise<DialogueRequestResult>;
  readonly collectView: () => Promise<ConsoleView>;
}

interface ConsoleAction {
  readonly isAvailable?: (view: ConsoleView) => boolean;
  /** Set if the action only prints lines. A serial console then does not repeat the status below them. */
  readonly isDetailView?: true;
  readonly run: (view: ConsoleView, ports: ConsoleActionPorts) => Promise<void>;
}

/** Anyone at the machine can reboot it or turn it off with its power button. */
const FREE_KEYS: readonly string[] = ["p"];

const DETAIL_VIEW_ROWS = 22;

const apiDialogue =
  <S, Request extends ConsoleApiRequest>(
    start: (name: string) => DialogueStep<S, Request>,
    step: (state: S, input: DialogueInput<NoInfer<ResponseTo<Request>>>) => DialogueStep<S, Request>,
  ): ConsoleAction["run"] =>
  (view, { terminal, call, signal }) =>
    runDialogue(terminal, start(displayedNodeName(view)), { step, perform: call<Request>, signal });

const detailView = (key: string): ConsoleAction => ({
  isDetailView: true,
  run: async (view, ports) => showLines((await loadConsoleDetailView(key, ports.get)) ?? [], view, ports),
});

const ACTIONS: ReadonlyMap<string, ConsoleAction> = new Map(
  Object.entries<ConsoleAction>({
    ...Object.fromEntries(DETAIL_VIEW_KEYS.map((key) => [key, detailView(key)])),
    a: { run: apiDialogue(startRaidStartDialogue, advanceArrayDialogue) },
    b: {
      isAvailable: ({ diskMove }) => diskMove !== undefined,
      run: (view, { terminal, decideMovedOrClone, signal }) =>
        runDialogue(terminal, startMovedOrCloneDialogue(displayedNodeName(view)), {
          step: advanceMovedOrCloneDialogue,
          perform: decideMovedOrClone,
          signal,
        }),
    },
    f: { run: apiDialogue(startOpenApiPortDialogue, advancePowerOrRetryDialogue) },
    i: {
      isAvailable: ({ boot }) => boot?.mode === "live",
      run: (view, ports) =>
        apiDialogue(() => startInstallDialogue(generateRecoveryKey(ports.host.random)), advanceInstallDialogue)(
          view,
          ports,
        ),
    },
    p: { run: apiDialogue(startPowerDialogue, advancePowerOrRetryDialogue) },
    r: {
      isAvailable: isNodeInService,
      run: apiDialogue(startPreviousDocumentDialogue, advancePreviousDocumentDialogue),
    },
    s: { run: apiDialogue(startSetTimeDialogue, advanceSetTimeDialogue) },
    t: { run: apiDialogue(startBootstrapRetryDialogue, advancePowerOrRetryDialogue) },
    u: { isAvailable: hasLockedVolume, run: apiDialogue(startUnlockDialogue, advanceUnlockDialogue) },
    v: {
      isAvailable: ({ isKeyRequired }) => isKeyRequired === true,
      isDetailView: true,
      run: async (view, ports) =>
        showLines(formatForTerminal(renderFullStatusLines(await ports.collectView())), view, ports),
    },
  }),
);

/** Runs the action that belongs to `key`, if there is one. Returns true if the whole status must be printed again. */
export async function runConsoleAction(key: string, view: ConsoleView, ports: ConsoleActionPorts): Promise<boolean> {
  const action = ACTIONS.get(key);
  if (action === undefined || action.isAvailable?.(view) === false) return false;
  if (!FREE_KEYS.includes(key) && !(await authorize(view, ports))) return true;
  await action.run(view, ports);
  return action.isDetailView !== true;
}

async function authorize(view: ConsoleView, ports: ConsoleActionPorts): Promise<boolean> {
  if (view.boot?.encryption === undefined) return true;
  // A blank node may have got an owner since the view was collected.
  const isKeyRequired = view.isKeyRequired ?? (await ports.collectView()).isKeyRequired;
  return isKeyRequired !== true || promptForRecoveryKey(ports, view.boot);
}

/** On a screen, the lines stay until the next line is typed. A serial console keeps scrolling. */
async function showLines(
  lines: readonly string[],
  { boot }: ConsoleView,
  { terminal, host, signal }: ConsoleActionPorts,
): Promise<void> {
  if (!terminal.isScreen) return terminal.write(renderSerialOutput(lines));
  await terminal.write(renderFullRepaint([...lines.slice(0, DETAIL_VIEW_ROWS), "", "press Enter to go back"]));
  // An encrypted node does not leave details on the screen for the next person who walks by.
  const untilMs = boot?.encryption === undefined ? Infinity : host.clock.monotonicMs() + DIALOGUE_INPUT_TIMEOUT_MS;
  while (!terminal.hasLine() && !signal.aborted && host.clock.monotonicMs() < untilMs)
    await terminal.pause(DIALOGUE_INPUT_TIMEOUT_MS);
  // Any other line stays in the queue, because it may be the key for the next view.
  if (terminal.isEmptyNext()) await terminal.nextLine(0);
}
