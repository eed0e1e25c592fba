/**
 * Executes a reset and resumes it after any interruption. The request is stored in a file outside the database, and the
 * progress is derived from the machine's state. Until the point-of-no-return marker is written, a failure leaves the
 * node as it was. After that k0s is never started again and the reset can only move forward.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepBase } from "../../lib/core/step.ts";
import { setNodeCordon } from "../../k0s/nodes/drain.ts";
import { isUnitActiveOrStarting, k0sServiceName } from "../../k0s/service/control.ts";
import { writeResetMarker } from "../../luks/system/header.ts";
import type { SystemVolumeDevices } from "../../luks/system/model.ts";
import type { IntentJournal } from "../../provision/machine/execute.ts";
import { executeSteps } from "../../provision/machine/execute.ts";
import { createResetEraseExecutors } from "../../provision/reset/run-steps.ts";
import { collectKeptFiles, writeKeptFilesArchive } from "../../provision/reset/kept-files.ts";
import { createLeaveClusterExecutors } from "../../provision/reset/leave.ts";
import type { ResetIntent, ResetStepDependencies, ClusterMembership } from "../../provision/reset/model.ts";
import { checkMayLeaveCluster } from "../../provision/reset/check-leave.ts";
import { findKeepClaimObstacle } from "../../provision/reset/plan.ts";
import type { ErasableStateDatabase } from "../../state/erase.ts";
import { isOperationFinished } from "../../api/records.ts";
import { beginOperation, type OperationHandle, takeOperationOwnership } from "../../state/runner.ts";
import {
  isResetErasing,
  markResetErasing,
  readResetIntent,
  removeResetMarkerFiles,
  writeResetIntent,
} from "../node/lifecycle/reset-files.ts";
import type { ResetInspectionDependencies } from "./reset-plan.ts";
import { readClusterMembershipForReset, inspectAndPlanReset } from "./reset-plan.ts";

export interface ResetExecutionDependencies extends Pick<ResetInspectionDependencies, "host" | "readInventory"> {
  readonly paths: NodePaths;
  readonly version: string;
  readonly openErasable: () => ErasableStateDatabase;
  /** Present if the system partitions are encrypted. */
  readonly systemVolumes?: SystemVolumeDevices;
  /** Writes a line to the journal and the console. */
  readonly emit: (line: string) => void;
  readonly signal?: AbortSignal;
}

/**
 * One reboot frees anything still in use, because no part of k0s starts during a reset. A second failure is not
 * transient.
 */
const MAX_RESTARTS = 1;
/** How long to wait for etcd, which must find its members again after a reboot during the reset. */
const ETCD_TIMEOUT_MS = 300_000;
/** How long to wait for etcd when its response would not change the outcome. */
const SHORT_ETCD_TIMEOUT_MS = 30_000;
const POLL_MS = 10_000;

/** Executes the requested reset and returns the process exit code, which is 0 if no reset was requested. */
export async function executeReset(ports: ResetExecutionDependencies): Promise<number> {
  const { host, paths, emit } = ports;
  const read = await readResetIntent(host, paths);
  if (!read.ok) {
    emit(formatError(read.error));
    return 1;
  }
  if (read.value === undefined) return 0;
  // A disk in a different machine is always reset as a clone, even if the reset was requested at the rescue menu or on
  // the original before its disk was copied.
  const moveMarker = await host.files.stat(paths.diskMove);
  if (!moveMarker.ok) {
    emit(`cannot tell whether this disk is a clone; reboot to try the reset again: ${formatError(moveMarker.error)}`);
    return 1;
  }
  const isHeld = moveMarker.value !== null;
  const intent: ResetIntent = isHeld ? { ...read.value, isClone: true } : read.value;
  const records = ports.openErasable();
  try {
    return await new Reset(ports, records, intent).carryOut();
  } finally {
    records.close();
  }
}

class Reset {
  readonly #with: ResetExecutionDependencies;
  readonly #records: ErasableStateDatabase;
  #intent: ResetIntent;
  readonly #isKeepingClaim: boolean;
  readonly #begun: OperationHandle | undefined;

  constructor(ports: ResetExecutionDependencies, records: ErasableStateDatabase, intent: ResetIntent) {
    this.#with = ports;
    this.#records = records;
    this.#intent = intent;
    // Since the request, the disk may have been cloned, or the claim lost with the database.
    const obstacle = findKeepClaimObstacle({
      isClaimed: records.state?.claim.get() !== undefined,
      isClone: intent.isClone === true,
      isEncrypted: ports.systemVolumes !== undefined,
    });
    this.#isKeepingClaim = intent.isKeepingClaim === true && obstacle === undefined;
    this.#begun = this.#takeOverOrBegin();
  }

  async carryOut(): Promise<number> {
    const { host, paths, emit, systemVolumes } = this.#with;
    const erasing = await isResetErasing(host, paths);
    if (!erasing.ok) return this.#fail(erasing.error);
    if (!erasing.value) {
      const left = await this.#leave();
      const marked = left.ok ? await markResetErasing(host, paths) : left;
      if (!marked.ok)
        return (await this.#isPastReturn()) ? this.#tryAfterRestart(marked.error) : this.#abandon(marked.error);
    }
    const erased = await this.#erase();
    if (!erased.ok) return this.#tryAfterRestart(erased.error);
    const finished =
      systemVolumes === undefined
        ? await removeResetMarkerFiles(host, paths)
        : await this.#requestFormat(systemVolumes);
    if (!finished.ok) return this.#tryAfterRestart(finished.error);
    emit(
      systemVolumes === undefined
        ? `reset complete; the node reboots ${this.#isKeepingClaim ? "with its claim and then waits for" : "unclaimed and then waits to be claimed with"} a document`
        : "the node reboots, replaces its encryption keys and then waits to be claimed with a document",
    );
    return this.#reboot();
  }

  /**
   * Has the next boot format the encrypted partitions. The reset's own files stay until that destroys them, so the node
   * cannot be claimed while it has its old keys, even if the marker is removed from the header.
   */
  async #requestFormat(devices: SystemVolumeDevices): Promise<Result<void, AppError>> {
    const { host, paths } = this.#with;
    const database = this.#records.exportErased();
    const files = database.ok ? await collectKeptFiles(host, paths, database.value) : database;
    const written = files.ok ? await writeKeptFilesArchive(host, paths.stateDir, files.value) : files;
    return written.ok ? writeResetMarker(host, devices.state) : written;
  }

  async #leave(): Promise<Result<void, AppError>> {
    const membership = await this.#standing();
    if (!membership.ok) return membership;
    const leaveCheck = checkMayLeaveCluster(membership.value, this.#intent.mayDestroyCluster);
    if (!leaveCheck.ok) return leaveCheck;
    const read = await inspectAndPlanReset(this.#reading(), membership.value, this.#intent.isWipingDisks);
    if (!read.ok) return read;
    if (!read.value.plan.mayWipe.ok) return read.value.plan.mayWipe;
    this.#run?.plan([...read.value.plan.leave, ...read.value.plan.erase]);
    return this.#execute(read.value.plan.leave, createLeaveClusterExecutors(this.#ports()));
  }

  /**
   * Returns true if the node has left etcd or may have. It is then out of the cluster, whether or not the marker could
   * be written.
   */
  async #isPastReturn(): Promise<boolean> {
    if (this.#intent.isLeaving !== true) return false;
    const membership = await readClusterMembershipForReset(this.#reading());
    return !membership.ok || membership.value.kind !== "member";
  }

  /**
   * Reads the node's cluster membership. It waits for etcd, because k0s may still be starting after a reboot during the
   * reset.
   */
  async #standing(): Promise<Result<ClusterMembership, AppError>> {
    const { host, signal } = this.#with;
    const { mayDestroyCluster, isLeaving } = this.#intent;
    const limitMs = mayDestroyCluster || isLeaving === true ? SHORT_ETCD_TIMEOUT_MS : ETCD_TIMEOUT_MS;
    const deadlineMs = host.clock.monotonicMs() + limitMs;
    for (;;) {
      const membership = await readClusterMembershipForReset(this.#reading());
      if (!membership.ok || membership.value.kind !== "silent") return membership;
      const unit = await host.systemd.status(k0sServiceName("k0scontroller"));
      const isK0sUp = unit.ok && isUnitActiveOrStarting(unit.value);
      if (!isK0sUp || host.clock.monotonicMs() > deadlineMs) {
        if (isLeaving !== true) return membership;
        this.#warn(
          "etcd did not confirm the request to remove this node; `cctl status` on another controller shows if it is still a member",
        );
        return ok({ kind: "gone" });
      }
      this.#run?.report(`waiting for etcd to respond: ${membership.value.reason}`);
      await host.clock.sleep(POLL_MS, signal);
      if (signal?.aborted === true) return fail("stopped", "stopped while waiting for etcd");
    }
  }

  async #erase(): Promise<Result<void, AppError>> {
    const { paths } = this.#with;
    const { isWipingDisks } = this.#intent;
    const read = await inspectAndPlanReset(this.#reading(), { kind: "none" }, isWipingDisks);
    if (!read.ok) return read;
    if (isWipingDisks && this.#records.state === undefined)
      this.#warn("no data disks are wiped: failed to read the records of which disks belong to this node");
    return this.#execute(read.value.plan.erase, createResetEraseExecutors(paths, this.#ports()));
  }

  #reading(): ResetInspectionDependencies {
    const { host, readInventory } = this.#with;
    const { state } = this.#records;
    return {
      host,
      readInventory,
      isClone: this.#intent.isClone === true,
      isKeepingClaim: this.#isKeepingClaim,
      wipedVolumesDirectory: this.#intent.wipedVolumesDirectory,
      ...(state === undefined ? {} : { state }),
    };
  }

  #ports(): ResetStepDependencies {
    const { host } = this.#with;
    const isKeepingClaim = this.#isKeepingClaim;
    return {
      isClone: this.#intent.isClone === true,
      isKeepingClaim,
      warn: (message) => this.#warn(message),
      hasStartedLeaving: () => this.#intent.isLeaving === true,
      noteCordoning: () => this.#note({ isCordoning: true }),
      noteLeaving: () => this.#note({ isLeaving: true }),
      isErased: () => this.#records.isErased({ isKeepingClaim }),
      erase: () => {
        const { isWipingDisks, requestedBy } = this.#intent;
        return this.#records.erase({
          atMs: host.clock.nowMs(),
          isKeepingDisks: !isWipingDisks,
          isKeepingClaim,
          message: `this node was reset by ${requestedBy}${isKeepingClaim ? " and kept its claim" : ""}; its data disks were ${isWipingDisks ? "wiped" : "kept"}`,
        });
      },
    };
  }

  async #note(changes: Partial<ResetIntent>): Promise<Result<void, AppError>> {
    const { host, paths } = this.#with;
    const updated = { ...this.#intent, ...changes };
    const written = await writeResetIntent(host, paths, updated);
    if (written.ok) this.#intent = updated;
    return written;
  }

  #execute<S extends StepBase>(
    steps: readonly S[],
    executors: StepExecutorsByKind<S>,
  ): Promise<Result<void, AppError>> {
    const { host, readInventory, emit, signal } = this.#with;
    const { state } = this.#records;
    const emptyJournal: IntentJournal = { intents: () => [], open: () => undefined, close: () => undefined };
    return executeSteps(steps, executors, {
      host,
      secrets: new Map(),
      journal: state?.journal ?? emptyJournal,
      inventory: readInventory,
      ...(signal === undefined ? {} : { signal }),
      onStep: ({ id, title }, stepState) => {
        if (stepState === "running") emit(title);
        this.#run?.onStep({ id, title }, stepState);
      },
      onMessage: (message) => this.#run?.report(message),
    });
  }

  /** Rolls the reset back before anything was erased, so the node stays as it was. */
  async #abandon(error: AppError): Promise<number> {
    const { host, paths } = this.#with;
    if (isCausedByShutdown(error)) return 0;
    const node = this.#records.state?.baseline.get()?.hostname.toLowerCase();
    if (this.#intent.isCordoning === true && this.#intent.isClone !== true && node !== undefined) {
      const undone = await setNodeCordon(host, node, undefined);
      if (!undone.ok) this.#warn(`${node} stays cordoned: ${undone.error.message}`);
    }
    const removed = await removeResetMarkerFiles(host, paths);
    if (!removed.ok) this.#warn(`failed to cancel the reset, so it resumes at the next boot: ${removed.error.message}`);
    return this.#fail(error);
  }

  async #tryAfterRestart(error: AppError): Promise<number> {
    const { host, paths } = this.#with;
    const { restarts } = this.#intent;
    if (isCausedByShutdown(error)) return 0;
    if (restarts >= MAX_RESTARTS) return this.#fail(error);
    this.#intent = { ...this.#intent, restarts: restarts + 1 };
    const written = await writeResetIntent(host, paths, this.#intent);
    if (!written.ok) return this.#fail(error);
    this.#warn(
      `${error.message}${error.cause === undefined ? "" : `: ${error.cause.message}`}; the node reboots and resumes the reset`,
    );
    return this.#reboot();
  }

  async #fail(error: AppError): Promise<number> {
    const { host, emit } = this.#with;
    const { state } = this.#records;
    const failureReason = formatError(error);
    const atMs = host.clock.nowMs();
    emit(failureReason);
    this.#run?.fail(failureReason);
    const [message = ""] = failureReason.split("\n");
    state?.events.add({ atMs, kind: "reset-failed", severity: "error", message });
    // Start the API again so that the operator can ask what went wrong. It may have been stopped to remove its files.
    await host.systemd.start("corium-apid.service", { noBlock: true });
    return 1;
  }

  async #reboot(): Promise<number> {
    const result = await this.#with.host.exec({ argv: ["systemctl", "--no-block", "reboot"], timeoutMs: 30_000 });
    if (result.exitCode === 0) return 0;
    this.#with.emit("systemctl failed to reboot the machine: reboot it manually");
    return 1;
  }

  #takeOverOrBegin(): OperationHandle | undefined {
    const { host, version } = this.#with;
    const { state } = this.#records;
    if (state === undefined || this.#records.isErased({ isKeepingClaim: this.#isKeepingClaim })) return undefined;
    const known = this.#intent.operation === undefined ? undefined : state.operations.get(this.#intent.operation);
    const open = known !== undefined && !isOperationFinished(known.phase) ? known : state.operations.running();
    if (open?.kind === "reset") return takeOperationOwnership({ host, state }, open.id);
    // No reset operation is open if the reset was requested at the rescue menu or is resuming after a failure.
    const run = beginOperation({ host, state, version }, "reset", known?.requester ?? { kind: "console" });
    return run.ok ? run.value : undefined;
  }

  #warn(message: string): void {
    const { host, emit } = this.#with;
    emit(message);
    const atMs = host.clock.nowMs();
    this.#records.state?.events.add({ atMs, kind: "reset", severity: "warning", message });
  }

  /** Returns the reset's operation, or undefined once it has been erased with the other records. */
  get #run(): OperationHandle | undefined {
    const run = this.#begun;
    return run === undefined || this.#records.state?.operations.get(run.id) === undefined ? undefined : run;
  }
}

const isCausedByShutdown = (error: AppError): boolean =>
  error.code === "stopped" || (error.cause !== undefined && isCausedByShutdown(error.cause));
