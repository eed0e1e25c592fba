/**
 * A node whose disk was started on another board. The initramfs compares and holds back (`corium_board`); here the hold is
 * read, and ended for a node that moved. A clone ends it by a reset. See docs/adr/0420-board-identity.md.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { NOT_HELD, type OtherBoard } from "./board-hold.ts";
import { isResetting } from "./reset-files.ts";

type Files = Pick<Host, "files">;

const UNKNOWN = "unknown";

/** `undefined`: the node is not held. As for the units, the file's presence decides, whatever it holds. */
export async function readOtherBoard({ files }: Files, paths: Paths): Promise<OtherBoard | undefined> {
  const there = await files.stat(paths.otherBoard);
  if (!there.ok || there.value === null) return undefined;
  const text = await files.readText(paths.otherBoard, { maxBytes: 4096 });
  const [recorded = UNKNOWN, found = UNKNOWN] = (text.ok ? text.value : "").match(/[0-9a-f-]{36}/g) ?? [];
  return { recorded, found };
}

/** One atomic write, which the next boot completes with the serial numbers. The hold lasts until then. */
export async function recordMove(host: Files, paths: Paths): Promise<Result<OtherBoard, AppError>> {
  const board = await readOtherBoard(host, paths);
  if (board === undefined) return { ok: false, error: NOT_HELD };
  if (await isResetting(host, paths))
    return fail("resetting", "a reset of this machine has begun", { hint: "wait for it; a restart goes on with it" });
  const written = await host.files.write(paths.board, `uuid=${board.found}\nstanding=moved\n`, { mode: 0o600 });
  return written.ok ? ok(board) : written;
}

export async function restartMoved({ exec }: Pick<Host, "exec">): Promise<Result<void, AppError>> {
  const ran = await exec({ argv: ["systemctl", "--no-block", "reboot"], timeoutMs: 30_000 });
  if (ran.exitCode === 0) return ok(undefined);
  return fail("reboot", "the move is recorded, but systemctl could not restart the machine", {
    hint: "switch it off and on",
  });
}
