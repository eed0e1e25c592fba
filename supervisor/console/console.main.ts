/**
 * `corium console TTY` shows the node's status screen on one terminal. The screen holds only what anyone at the machine
 * may see. Changes go through the API, after the operator has typed a name to confirm.
 */
import type { CliCommandHandler, CommandIo } from "../../lib/core/command.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import {
  startOpenApiPortDialogue,
  startPowerDialogue,
  startBootstrapRetryDialogue,
  advancePowerOrRetryDialogue,
} from "./action-dialogue.ts";
import { startRaidStartDialogue, advanceArrayDialogue } from "./array-dialogue.ts";
import { startMovedOrCloneDialogue, advanceMovedOrCloneDialogue } from "./moved-or-clone-dialogue.ts";
import { createMovedOrCloneDecisionHandler } from "./moved-or-clone-request.ts";
import { runDialogue } from "./run-dialogue.ts";
import {
  fillInLastNodeStatus,
  hasLockedVolume,
  isNodeInService,
  renderKeyHelpLine,
  displayedNodeName,
  renderStatusLines,
  renderStatusScreen,
} from "./frame.ts";
import { isNodeIdle, waitForConsoleRefresh, readDatabaseChangeStamp } from "./idle.ts";
import { startInstallDialogue, advanceInstallDialogue } from "./install-dialogue.ts";
import type { ConsoleView } from "./model.ts";
import {
  createNodeAddressReader,
  createRecentEventReader,
  collectConsoleView,
  createSocketApiCaller,
  createLocalApiGetter,
} from "./gather.ts";
import { startPreviousDocumentDialogue, advancePreviousDocumentDialogue } from "./previous-dialogue.ts";
import { type LineBufferedTerminal, createLineBufferedTerminal } from "./terminal.ts";
import { runWithTty, type Tty } from "./tty.ts";
import { parseTypedLine } from "./typed-line.ts";
import { startSetTimeDialogue, advanceSetTimeDialogue } from "./time-dialogue.ts";
import { startUnlockDialogue, advanceUnlockDialogue } from "./unlock-dialogue.ts";
import { loadConsoleDetailView } from "./views.ts";
import { renderSerialOutput, renderSerialChanges, renderFullRepaint, renderChangedRows } from "./writer.ts";

const usage = "usage: corium console TTY | corium console --once\n";
const pollMs = 2_000;
/**
 * The console polls a slow machine less often, because polling takes resources from the machine's real work. The pause
 * is capped so that a waiting operator sees the work finish.
 */
const pauseToPollDurationRatio = 4;
const maxPauseMs = 10_000;

export const consoleCommand: CliCommandHandler = async (argv, io) => {
  const [name] = argv;
  if (name === undefined || argv.length > 1 || (name.startsWith("-") && name !== "--once")) {
    io.err(usage);
    return 2;
  }
  if (name === "--once") {
    io.out(
      renderStatusLines(await collectView())
        .map((line) => `${line}\n`)
        .join(""),
    );
    return 0;
  }
  return runWithTty(name, io, (tty) => runConsoleLoop(tty, io));
};

const host = createRealHost();
const paths = nodePaths();
const get = createLocalApiGetter(paths.socket);
const call = createSocketApiCaller(paths.socket, (ms) => host.clock.sleep(ms));
const addresses = createNodeAddressReader(host);
const events = createRecentEventReader(get);
const collectView = () => collectConsoleView({ host, paths, get, addresses, events, version });

async function runConsoleLoop(tty: Tty, io: CommandIo): Promise<void> {
  let displayedLines: readonly string[] | undefined;
  let lastNode: ConsoleView["node"];
  let misses = 0;
  const terminal = createLineBufferedTerminal(tty, host, io.signal);
  let view: ConsoleView | undefined;
  while (!io.signal.aborted) {
    const line = await terminal.nextLine(0);
    if (line !== undefined) {
      const input = parseTypedLine(line);
      const key = input.kind === "text" ? input.text.toLowerCase() : "";
      const isDone = view !== undefined && (await runDialogueForKey(key, view, terminal, io.signal));
      if (!isDone) await showDetailView(key);
      // A serial console only gets the changed lines, unless the operator presses Enter to see everything again.
      displayedLines = tty.isScreen || isDone || input.kind === "empty" ? undefined : displayedLines;
    }
    const stamp = await readDatabaseChangeStamp(host, paths);
    const startedMs = host.clock.monotonicMs();
    const fresh = await collectView();
    const tookMs = host.clock.monotonicMs() - startedMs;
    view = fillInLastNodeStatus(fresh, lastNode, misses);
    misses = fresh.node === undefined ? misses + 1 : 0;
    lastNode = fresh.node ?? lastNode;
    const next = tty.isScreen ? renderStatusScreen(view) : [...renderStatusLines(view), renderKeyHelpLine(view)];
    if (displayedLines === undefined)
      await tty.write(tty.isScreen ? renderFullRepaint(next) : renderSerialOutput(next));
    else {
      const text = tty.isScreen ? renderChangedRows(displayedLines, next) : renderSerialChanges(displayedLines, next);
      if (text !== "") await tty.write(text);
    }
    displayedLines = next;
    const isHealthy = fresh.node?.health.verdict === "healthy" && fresh.node.kubernetes?.nodeStarting !== true;
    const isUnchanged = async (): Promise<boolean> =>
      isHealthy && !io.signal.aborted && (await readDatabaseChangeStamp(host, paths)) === stamp;
    if (isNodeIdle(view.node)) await waitForConsoleRefresh(terminal, host, isUnchanged);
    else if (!terminal.hasLine())
      await terminal.pause(Math.max(pollMs, Math.min(pauseToPollDurationRatio * tookMs, maxPauseMs)));
  }

  async function showDetailView(key: string): Promise<void> {
    const lines = key === "" ? undefined : await loadConsoleDetailView(key, get);
    if (lines === undefined) return;
    await tty.write(
      tty.isScreen
        ? renderFullRepaint([...lines.slice(0, 22), "", "press Enter to go back"])
        : renderSerialOutput(lines),
    );
    // On a screen, the detail view stays until the next line is typed. A serial console keeps scrolling.
    if (tty.isScreen) await waitForLine();
  }
  /** Waits for a line, but consumes it only if it is empty, because it may be the key for the next view. */
  async function waitForLine(): Promise<void> {
    while (!terminal.hasLine() && !io.signal.aborted) await terminal.pause(pollMs);
    if (terminal.isEmptyNext()) await terminal.nextLine(0);
  }
}

/** Runs the dialogue that belongs to `key`. Returns false if the key starts no dialogue. */
async function runDialogueForKey(
  key: string,
  view: ConsoleView,
  terminal: LineBufferedTerminal,
  signal: AbortSignal,
): Promise<boolean> {
  switch (key) {
    case "a":
      await runDialogue(terminal, startRaidStartDialogue(), { step: advanceArrayDialogue, perform: call, signal });
      return true;
    case "b":
      if (view.diskMove === undefined) return false;
      await runDialogue(terminal, startMovedOrCloneDialogue(displayedNodeName(view)), {
        step: advanceMovedOrCloneDialogue,
        perform: createMovedOrCloneDecisionHandler(host, paths, call),
        signal,
      });
      return true;
    case "f":
      await runDialogue(terminal, startOpenApiPortDialogue(displayedNodeName(view)), {
        step: advancePowerOrRetryDialogue,
        perform: call,
        signal,
      });
      return true;
    case "i":
      if (view.boot?.mode !== "live") return false;
      await runDialogue(terminal, startInstallDialogue(), { step: advanceInstallDialogue, perform: call, signal });
      return true;
    case "r":
      if (!isNodeInService(view)) return false;
      await runDialogue(terminal, startPreviousDocumentDialogue(displayedNodeName(view)), {
        step: advancePreviousDocumentDialogue,
        perform: call,
        signal,
      });
      return true;
    case "s":
      await runDialogue(terminal, startSetTimeDialogue(displayedNodeName(view)), {
        step: advanceSetTimeDialogue,
        perform: call,
        signal,
      });
      return true;
    case "t":
      await runDialogue(terminal, startBootstrapRetryDialogue(displayedNodeName(view)), {
        step: advancePowerOrRetryDialogue,
        perform: call,
        signal,
      });
      return true;
    case "u":
      if (!hasLockedVolume(view)) return false;
      await runDialogue(terminal, startUnlockDialogue(), { step: advanceUnlockDialogue, perform: call, signal });
      return true;
    case "p":
      await runDialogue(terminal, startPowerDialogue(displayedNodeName(view)), {
        step: advancePowerOrRetryDialogue,
        perform: call,
        signal,
      });
      return true;
    default:
      return false;
  }
}
