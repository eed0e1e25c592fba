/** The backup on its way to a node: opened by the operator's key, and so kept in memory only, and not for long. */
import { MAX_BACKUP_BYTES } from "../../backup/model.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { ok, type Result } from "../../kit/result.ts";
import { sha256Of } from "../../kit/sha256.ts";

/** Time to read a plan and to switch off what it names. */
const KEPT_MS = 30 * 60_000;

export interface Upload {
  /** At offset 0 it begins anew. Gives how much there is now. */
  add(offset: number, piece: Uint8Array): Result<number, AppError>;
  whole(sha256: string): Result<Uint8Array, AppError>;
  forget(): void;
}

export function newUpload(): Upload {
  let pieces: readonly Uint8Array[] = [];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const forget = (): void => {
    pieces = [];
    clearTimeout(timer);
  };
  return {
    forget,
    add(offset, piece) {
      const before = offset === 0 ? [] : pieces;
      const received = before.reduce((sum, { length }) => sum + length, 0);
      if (offset !== received) return fail("upload", `the node has ${received} bytes of a backup, not ${offset}`);
      if (received + piece.length > MAX_BACKUP_BYTES) {
        return fail("backup-too-large", `a backup has at most ${MAX_BACKUP_BYTES} bytes`);
      }
      forget();
      pieces = [...before, piece];
      timer = setTimeout(forget, KEPT_MS).unref();
      return ok(received + piece.length);
    },
    whole(sha256) {
      const whole = Buffer.concat(pieces);
      pieces = [whole];
      if (sha256Of(whole) === sha256) return ok(whole);
      return fail("upload", "the node does not have this backup: it has forgotten it, or was sent another since", {
        hint: "run the command again",
      });
    },
  };
}
