/**
 * Decides when a console requests the node's status again. Each status request runs programs and costs more than all
 * watches together.
 */
import type { NodeAnswer } from "../../api/wire.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { LineBufferedTerminal } from "./terminal.ts";

const CHECK_MS = 15_000;
const REFRESH_MS = 60_000;
const FIRST_BOOT_CHECK_MS = 2_000;

export const isNodeIdle = (node: NodeAnswer | undefined): boolean =>
  node?.phase === "in-service" && node.operation === undefined;

/** Returns a value that changes with each write to the database, and so with each event and each step of an operation. */
export async function readDatabaseChangeStamp(
  { files }: Pick<Host, "files">,
  paths: Pick<NodePaths, "database">,
): Promise<string> {
  const stat = await files.stat(`${paths.database}-wal`);
  return stat.ok ? String(stat.value?.mtimeMs) : "";
}

/**
 * Pauses until the next quarter of a minute, and while `isUnchanged` holds, until the next full minute. A typed line ends the
 * pause. All consoles count from the boot, so they wake together and share one status.
 */
export async function waitForConsoleRefresh(
  terminal: Pick<LineBufferedTerminal, "pause" | "hasLine">,
  { clock }: Pick<Host, "clock">,
  isUnchanged: () => Promise<boolean>,
): Promise<void> {
  let wakeAtMs = Math.floor(clock.monotonicMs() / CHECK_MS) * CHECK_MS;
  do {
    wakeAtMs += CHECK_MS;
    if (!terminal.hasLine()) await terminal.pause(Math.max(0, wakeAtMs - clock.monotonicMs()));
  } while (wakeAtMs % REFRESH_MS !== 0 && !terminal.hasLine() && (await isUnchanged()));
}

/**
 * Pauses while a first boot reports no progress, for at most a quarter of a minute, which leaves the CPU to k0s. A typed
 * line ends the pause.
 */
export async function waitForFirstBootProgress(
  terminal: Pick<LineBufferedTerminal, "pause" | "hasLine">,
  { clock }: Pick<Host, "clock">,
  hasProgress: () => Promise<boolean>,
): Promise<void> {
  const untilMs = clock.monotonicMs() + CHECK_MS;
  while (!terminal.hasLine() && clock.monotonicMs() < untilMs && !(await hasProgress()))
    await terminal.pause(FIRST_BOOT_CHECK_MS);
}
