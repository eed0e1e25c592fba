/** Plans and starts a reset for the API. A separate process executes it (supervisor/operations/reset.ts). */
import { BOOTSTRAP_UNIT, createBootstrapControl } from "../node/lifecycle/bootstrap-control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import { chooseSystemPcrs } from "../../luks/system/pcrs.ts";
import { probeTpm } from "../../luks/system/probe-tpm.ts";
import { readTpmFacts } from "../../luks/volumes.ts";
import { checkMayLeaveCluster } from "../../provision/reset/check-leave.ts";
import { formatOperationBusyMessage } from "../../state/model.ts";
import type { Requester } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { describeRequester } from "../../state/requester.ts";
import { beginOperation, listInterruptedOperations, getOperationHandle } from "../../state/runner.ts";
import { movedOrClonedDiskError, DISK_NOT_MOVED_ERROR } from "../node/lifecycle/machine-change-hold.ts";
import { readDiskMoveMarker } from "../node/lifecycle/machine-change.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { isResetErasing, removeResetMarkerFiles, RESET_UNIT, writeResetIntent } from "../node/lifecycle/reset-files.ts";
import type { PlannedReset, ResetInspectionDependencies } from "./reset-plan.ts";
import { readClusterMembershipForReset, inspectAndPlanReset } from "./reset-plan.ts";

export interface ResetRequest {
  readonly isWipingDisks: boolean;
  readonly isWipingVolumes?: boolean;
  readonly mayDestroyCluster: boolean;
  /**
   * Required if the disk was booted in a different machine, and refused otherwise, because a clone and its original
   * have the same name and fingerprint.
   */
  readonly isClone?: true;
  /** Asks to keep the claim. The plan says whether that is possible. */
  readonly shouldKeepClaim?: boolean;
}

export interface ResetService {
  /**
   * Plans the reset. Fails with the same codes as the reset would: `last-controller`, `quorum`, `unreadable`,
   * `other-board`, `same-board`, `no-tpm2` or `tpm-unusable`.
   */
  plan(request: ResetRequest): Promise<Result<PlannedReset, AppError>>;
  /** Starts the reset. The request is on disk when this returns. A `busy` error names the operation that blocks it. */
  begin(
    request: ResetRequest,
    planned: PlannedReset,
    requester: Requester,
  ): Promise<Result<{ readonly operation: string }, AppError & { readonly operation?: string }>>;
}

export interface ResetServiceInput extends ResetInspectionDependencies {
  readonly state: NodeStateStore;
  readonly paths: NodePaths;
  readonly version: string;
}

export function createResetService(input: ResetServiceInput): ResetService {
  const { host, paths, state } = input;
  return {
    async plan(request) {
      const isClone = request.isClone === true;
      const machineChange = await readDiskMoveMarker(host, paths);
      if (machineChange !== undefined && !isClone) return err(movedOrClonedDiskError(machineChange));
      if (machineChange === undefined && isClone) return err(DISK_NOT_MOVED_ERROR);
      const encryption = (await tryReadBootFacts(host, paths))?.encryption;
      if (encryption !== undefined && (await readTpmFacts(host)).versionMajor !== 2)
        return fail("no-tpm2", "a reset of an encrypted node needs a TPM 2 for the new keys, but none was found", {
          hint: "enable the TPM in the firmware setup, or install the node again without encryption",
        });
      const probed = encryption === undefined ? ok(undefined) : await probeTpm(host, await chooseSystemPcrs(host));
      if (!probed.ok) return probed;
      const erasing = await isResetErasing(host, paths);
      if (!erasing.ok) return erasing;
      // A half-erased node is no longer a member of any cluster, so the only option is to continue.
      const membership =
        erasing.value && !isClone
          ? ok({ kind: "none" } as const)
          : await readClusterMembershipForReset({ ...input, isClone });
      if (!membership.ok) return membership;
      const leaveCheck = checkMayLeaveCluster(membership.value, request.mayDestroyCluster);
      if (!leaveCheck.ok) return leaveCheck;
      const planned = await inspectAndPlanReset(
        {
          ...input,
          encryption,
          isKeepingClaim: request.shouldKeepClaim === true,
          isWipingVolumes: request.isWipingVolumes === true,
        },
        membership.value,
        request.isWipingDisks,
      );
      return planned.ok && !planned.value.plan.mayWipe.ok ? planned.value.plan.mayWipe : planned;
    },
    async begin(request, { plan }, requester) {
      const atMs = host.clock.nowMs();
      const cancelInterrupted = (failureReason: string): void => {
        for (const { id } of listInterruptedOperations(state))
          getOperationHandle(input, id).end({ phase: "cancelled", failureReason });
      };
      if (request.isClone === true)
        cancelInterrupted("this operation was running on the original node when its disk was cloned");
      // A first boot may wait without a limit, for a cluster or a disk that will never come.
      if (
        state.operations.running()?.kind === "bootstrap" &&
        (await createBootstrapControl(host, paths).state()) === "waiting"
      ) {
        const stopped = await host.systemd.stop(BOOTSTRAP_UNIT);
        if (!stopped.ok) return stopped;
        cancelInterrupted("the node was reset while its first boot waited");
      }
      const run = beginOperation(input, "reset", requester, [...plan.leave, ...plan.erase]);
      if (!run.ok)
        return err({ code: "busy", message: formatOperationBusyMessage(run.error), operation: run.error.id });
      const { id } = run.value;
      const failToStart = (error: AppError): Result<never, AppError> => {
        run.value.fail(error.message);
        return fail("not-begun", `failed to start the reset: ${error.message}`);
      };
      const wasErasing = await isResetErasing(host, paths);
      const written = await writeResetIntent(host, paths, {
        version: 1,
        isWipingDisks: request.isWipingDisks,
        mayDestroyCluster: request.mayDestroyCluster,
        ...(request.isClone === true && { isClone: true }),
        ...(plan.isKeepingClaim && { isKeepingClaim: true }),
        ...(plan.wipedVolumesDirectory && { wipedVolumesDirectory: plan.wipedVolumesDirectory }),
        requestedAtMs: atMs,
        requestedBy: describeRequester(requester),
        operation: id,
        restarts: 0,
      });
      if (!written.ok) return failToStart(written.error);
      const message = `${describeRequester(requester)} started a reset of this node${request.isWipingDisks ? ", including its data disks" : ""}`;
      state.events.add({ atMs, kind: "reset-begun", severity: "warning", message });
      // Clear the failed state that an earlier reset may have left on the unit.
      await host.systemd.resetFailed(RESET_UNIT);
      const started = await host.systemd.start(RESET_UNIT, { noBlock: true });
      if (started.ok) return ok({ operation: id });
      // Nothing has been erased yet, so withdraw the request. If an earlier reset had started erasing, it resumes at
      // the next boot.
      if (wasErasing.ok && !wasErasing.value) await removeResetMarkerFiles(host, paths);
      return failToStart(started.error);
    },
  };
}
