/**
 * Decides when a console requests the node's status again. Each status request runs programs and costs more than all
 * watches together.
 */
import type { NodeAnswer } from "../../api/wire.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { LocalApiGetter } from "./gather.ts";
import type { LineBufferedTerminal } from "./terminal.ts";

const CHECK_MS = 15_000;
const REFRESH_MS = 60_000;

export const isNodeIdle = (node: NodeAnswer | undefined): boolean =>
  node?.phase === "in-service" && node.operation === undefined;

/**
 * Returns a getter that reuses its last response for a quarter of a minute. The console uses it during the first boot,
 * when k0s needs the CPU and the progress on the screen comes from bootstrap's own file.
 */
export function createThrottledGetter(get: LocalApiGetter, { clock }: Pick<Host, "clock">): LocalApiGetter {
  let last: { readonly key: string; readonly response: Awaited<ReturnType<LocalApiGetter>> } | undefined;
  return async (path) => {
    const key = `${Math.floor(clock.monotonicMs() / CHECK_MS)} ${path}`;
    if (last?.key !== key || "problem" in last.response) last = { key, response: await get(path) };
    return last.response;
  };
}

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
