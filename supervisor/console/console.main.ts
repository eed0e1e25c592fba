/**
 * `corium console TTY` shows the node's status screen on one terminal. The screen holds only what anyone at the machine
 * may see. Changes go through the API, after the operator has typed a name to confirm.
 */
import type { Command, CommandIo } from "../../lib/core/command.ts";
import { realHost } from "../../lib/host/real.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import { beginPower, beginRetry, stepAction } from "./action-dialogue.ts";
import { beginArray, stepArray } from "./array-dialogue.ts";
import { beginBoard, stepBoard } from "./board-dialogue.ts";
import { boardPerformer } from "./board-request.ts";
import { converse } from "./converse.ts";
import { bridge, hasLocked, isInService, keysLine, nameShown, renderLines, renderScreen } from "./frame.ts";
import { isIdle, pauseWhileIdle, readDatabaseStamp } from "./idle.ts";
import { beginInstall, stepInstall } from "./install-dialogue.ts";
import type { ConsoleView } from "./model.ts";
import { addressFeed, eventFeed, gatherView, socketCall, socketGet } from "./gather.ts";
import { beginPrevious, stepPrevious } from "./previous-dialogue.ts";
import { type QueuedTerminal, terminalOn } from "./terminal.ts";
import { onTty, type Tty } from "./tty.ts";
import { readTyped } from "./typed.ts";
import { beginTime, stepTime } from "./time-dialogue.ts";
import { beginUnlock, stepUnlock } from "./unlock-dialogue.ts";
import { viewFor } from "./views.ts";
import { appendAll, appendChanges, paintAll, paintChanges } from "./writer.ts";

const usage = "usage: corium console TTY | corium console --once\n";
const pollMs = 2_000;
/**
 * The console polls a slow machine less often, because polling takes resources from the machine's real work. The pause
 * is capped so that a waiting operator sees the work finish.
 */
const pauseToPollDurationRatio = 4;
const maxPauseMs = 10_000;

export const consoleCommand: Command = async (argv, io) => {
  const [name] = argv;
  if (name === undefined || argv.length > 1 || (name.startsWith("-") && name !== "--once")) {
    io.err(usage);
    return 2;
  }
  if (name === "--once") {
    io.out(
      renderLines(await collectView())
        .map((line) => `${line}\n`)
        .join(""),
    );
    return 0;
  }
  return onTty(name, io, (tty) => runConsoleLoop(tty, io));
};

const host = realHost();
const paths = nodePaths();
const get = socketGet(paths.socket);
const call = socketCall(paths.socket, (ms) => host.clock.sleep(ms));
const addresses = addressFeed(host);
const events = eventFeed(get);
const collectView = () => gatherView({ host, paths, get, addresses, events, version });

async function runConsoleLoop(tty: Tty, io: CommandIo): Promise<void> {
  let displayedLines: readonly string[] | undefined;
  let lastNode: ConsoleView["node"];
  let misses = 0;
  const terminal = terminalOn(tty, host, io.signal);
  let view: ConsoleView | undefined;
  while (!io.signal.aborted) {
    const line = await terminal.nextLine(0);
    if (line !== undefined) {
      const input = readTyped(line);
      const key = input.kind === "text" ? input.text.toLowerCase() : "";
      const isDone = view !== undefined && (await runDialogueForKey(key, view, terminal, io.signal));
      if (!isDone) await showDetailView(key);
      // A serial console only gets the changed lines, unless the operator presses Enter to see everything again.
      displayedLines = tty.isScreen || isDone || input.kind === "empty" ? undefined : displayedLines;
    }
    const stamp = await readDatabaseStamp(host, paths);
    const startedMs = host.clock.monotonicMs();
    const fresh = await collectView();
    const tookMs = host.clock.monotonicMs() - startedMs;
    view = bridge(fresh, lastNode, misses);
    misses = fresh.node === undefined ? misses + 1 : 0;
    lastNode = fresh.node ?? lastNode;
    const next = tty.isScreen ? renderScreen(view) : [...renderLines(view), keysLine(view)];
    if (displayedLines === undefined) await tty.write(tty.isScreen ? paintAll(next) : appendAll(next));
    else {
      const text = tty.isScreen ? paintChanges(displayedLines, next) : appendChanges(displayedLines, next);
      if (text !== "") await tty.write(text);
    }
    displayedLines = next;
    const isHealthy = fresh.node?.health.verdict === "healthy" && fresh.node.kubernetes?.nodeStarting !== true;
    const isUnchanged = async (): Promise<boolean> =>
      isHealthy && !io.signal.aborted && (await readDatabaseStamp(host, paths)) === stamp;
    if (isIdle(view.node)) await pauseWhileIdle(terminal, host, isUnchanged);
    else if (!terminal.hasLine())
      await terminal.pause(Math.max(pollMs, Math.min(pauseToPollDurationRatio * tookMs, maxPauseMs)));
  }

  async function showDetailView(key: string): Promise<void> {
    const lines = key === "" ? undefined : await viewFor(key, get);
    if (lines === undefined) return;
    await tty.write(tty.isScreen ? paintAll([...lines.slice(0, 22), "", "Enter goes back"]) : appendAll(lines));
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
  terminal: QueuedTerminal,
  signal: AbortSignal,
): Promise<boolean> {
  switch (key) {
    case "a":
      await converse(terminal, beginArray(), { step: stepArray, perform: call, signal });
      return true;
    case "b":
      if (view.otherBoard === undefined) return false;
      await converse(terminal, beginBoard(nameShown(view)), {
        step: stepBoard,
        perform: boardPerformer(host, paths, call),
        signal,
      });
      return true;
    case "i":
      if (view.boot?.mode !== "live") return false;
      await converse(terminal, beginInstall(), { step: stepInstall, perform: call, signal });
      return true;
    case "r":
      if (!isInService(view)) return false;
      await converse(terminal, beginPrevious(nameShown(view)), { step: stepPrevious, perform: call, signal });
      return true;
    case "s":
      await converse(terminal, beginTime(nameShown(view)), { step: stepTime, perform: call, signal });
      return true;
    case "t":
      await converse(terminal, beginRetry(nameShown(view)), { step: stepAction, perform: call, signal });
      return true;
    case "u":
      if (!hasLocked(view)) return false;
      await converse(terminal, beginUnlock(), { step: stepUnlock, perform: call, signal });
      return true;
    case "p":
      await converse(terminal, beginPower(nameShown(view)), { step: stepAction, perform: call, signal });
      return true;
    default:
      return false;
  }
}
