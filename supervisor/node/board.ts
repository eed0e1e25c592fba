/**
 * A node whose disk was started on another board. The initramfs compares and holds back (`corium_board`); here the hold is
 * read, put into words, and ended for a node that moved. A clone ends it by a reset. See docs/adr/0420-board-identity.md.
 */
import { type AppError, fail } from "../../kit/app-error.ts";
import type { Paths } from "../../kit/paths.ts";
import type { Host } from "../../kit/ports.ts";
import { ok, type Result } from "../../kit/result.ts";
import { isResetting } from "./reset-files.ts";

/** System UUIDs of the two boards. */
export interface OtherBoard {
  readonly recorded: string;
  readonly found: string;
}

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

export const describeHold = ({ recorded, found }: OtherBoard): string =>
  `k0s and the overlay are held back: this disk ran on board ${recorded}, and this is ${found}`;

export const WAYS_ON =
  "if the node moved here and runs nowhere else: `cctl moved NODE`; if this is a clone: `cctl reset NODE --clone` makes it new; the key b of the console does either";

export const heldError = (board: OtherBoard): AppError => ({
  code: "other-board",
  message: describeHold(board),
  hint: WAYS_ON,
});

export const NOT_HELD: AppError = {
  code: "same-board",
  message: "this node is not held back for being on another board, so nothing was changed",
  hint: "a clone has the name and the fingerprint of its original: use the address that its console shows",
};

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
