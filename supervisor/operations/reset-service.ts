/** A reset as the API has it: what it would do, and its beginning. The work is another process's (supervisor/operations/reset.ts). */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import { mayLeave } from "../../provision/reset/standing.ts";
import { inTheWay, type Requester } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import { nameOf } from "../../state/requester.ts";
import { beginRun, cutOff, runOf } from "../../state/runner.ts";
import { heldError, NOT_HELD } from "../node/board-hold.ts";
import { readOtherBoard } from "../node/board.ts";
import { isErasing, removeResetFiles, RESET_UNIT, writeResetIntent } from "../node/reset-files.ts";
import type { ReadReset, ResetReading } from "./reset-plan.ts";
import { readNodeStanding, readReset } from "./reset-plan.ts";

export interface ResetRequest {
  readonly isWipingDisks: boolean;
  readonly mayDestroyCluster: boolean;
  /** Needed on another board and refused elsewhere: clone and original have one name and one fingerprint. */
  readonly isClone?: true;
}

export interface ResetService {
  /** Refused as the reset would be: `last-controller`, `quorum`, `unreadable`, `other-board`, `same-board`. */
  plan(request: ResetRequest): Promise<Result<ReadReset, AppError>>;
  /** Durable when it returns; `busy` names the operation in the way. */
  begin(
    request: ResetRequest,
    planned: ReadReset,
    requester: Requester,
  ): Promise<Result<{ readonly operation: string }, AppError & { readonly operation?: string }>>;
}

export interface ResetServiceInput extends ResetReading {
  readonly state: State;
  readonly paths: Paths;
  readonly version: string;
}

export function createResetService(input: ResetServiceInput): ResetService {
  const { host, paths, state } = input;
  return {
    async plan(request) {
      const isClone = request.isClone === true;
      const board = await readOtherBoard(host, paths);
      if (board !== undefined && !isClone) return err(heldError(board));
      if (board === undefined && isClone) return err(NOT_HELD);
      const erasing = await isErasing(host, paths);
      if (!erasing.ok) return erasing;
      // Half erased it is nobody's controller any more; all that is left is to go on.
      const standing =
        erasing.value && !isClone ? ok({ kind: "none" } as const) : await readNodeStanding({ ...input, isClone });
      if (!standing.ok) return standing;
      const may = mayLeave(standing.value, request.mayDestroyCluster);
      if (!may.ok) return may;
      const read = await readReset(input, standing.value, request.isWipingDisks);
      return read.ok && !read.value.plan.mayWipe.ok ? read.value.plan.mayWipe : read;
    },
    async begin(request, { plan }, requester) {
      const atMs = host.clock.nowMs();
      if (request.isClone === true) {
        const failureReason = "the original was at it when its disk was copied";
        for (const { id } of cutOff(state)) runOf(input, id).end({ phase: "cancelled", failureReason });
      }
      const run = beginRun(input, "reset", requester, [...plan.leave, ...plan.erase]);
      if (!run.ok) return err({ code: "busy", message: inTheWay(run.error), operation: run.error.id });
      const { id } = run.value;
      const give = (error: AppError): Result<never, AppError> => {
        run.value.fail(error.message);
        return fail("not-begun", `the reset could not be begun: ${error.message}`);
      };
      const wasErasing = await isErasing(host, paths);
      const written = await writeResetIntent(host, paths, {
        version: 1,
        ...request,
        requestedAtMs: atMs,
        requestedBy: nameOf(requester),
        operation: id,
        restarts: 0,
      });
      if (!written.ok) return give(written.error);
      const message = `${nameOf(requester)} resets this node${request.isWipingDisks ? ", with its data disks" : ""}`;
      state.events.add({ atMs, kind: "reset-begun", severity: "warning", message });
      // One that failed is still there for systemd.
      await host.systemd.resetFailed(RESET_UNIT);
      const started = await host.systemd.start(RESET_UNIT, { noBlock: true });
      if (started.ok) return ok({ operation: id });
      // Nothing has begun yet, unless an earlier one had: that one goes on at the next boot.
      if (wasErasing.ok && !wasErasing.value) await removeResetFiles(host, paths);
      return give(started.error);
    },
  };
}
