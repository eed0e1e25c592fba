/**
 * Rewrites the OS of an installed node from a live system (docs/guides/renew-the-os.md). The rescue menu and `corium.renew=` both use
 * it.
 */
import type { UefiRegistration } from "../../boot/uefi/register.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { appError, fail, formatError } from "../../lib/core/app-error.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { StepExecutorsByKind } from "../../lib/core/step.ts";
import { executeSteps } from "../../provision/machine/execute.ts";
import { unmountInstallLeftovers } from "../../provision/install/interrupted-install.ts";
import { inspectInstallation } from "../../provision/renew/inspect.ts";
import type {
  InstalledSystemDisks,
  BootMediaRelease,
  OsRenewalPlan,
  OsRenewalStep,
} from "../../provision/renew/model.ts";
import { planOsRenewal } from "../../provision/renew/plan.ts";
import { stopSystemArrays } from "../../provision/renew/run-steps.ts";
import {
  checkDisksSafeToRenew,
  formatDiskList,
  findInstallations,
  selectInstallation,
} from "../../provision/renew/select.ts";
import { formatOperationBusyMessage } from "../../state/model.ts";
import type { Requester } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";
import {
  beginOperation,
  listInterruptedOperations,
  type OperationHandle,
  takeOperationOwnership,
} from "../../state/runner.ts";
import { type InstalledStateReadDependencies, readOfflineNodeState } from "./read-offline-node.ts";

export interface SystemRenewalDependencies extends InstalledStateReadDependencies {
  /**
   * The live system's state. The renewal is recorded as an operation there and leaves no trace in the installed node's
   * state.
   */
  readonly state: NodeStateStore;
  readonly requester: Requester;
  readonly medium: BootMediaRelease;
  readonly readInventory: () => Promise<Result<DiskInventory, AppError>>;
  readonly executors: StepExecutorsByKind<OsRenewalStep>;
  /** Tests that use a real host replace this function, so that they never change that host's firmware. */
  readonly registerBootEntries: (registration: UefiRegistration) => Promise<Result<boolean, AppError>>;
  readonly report: (message: string) => void;
  readonly signal?: AbortSignal;
}

/** An installation found on this machine, with its renewal plan or the reason it cannot be renewed. */
export interface InstallationWithRenewalPlan {
  readonly disks: string;
  readonly plan: Result<Omit<OsRenewalPlan, "steps">, AppError>;
}

export interface OsRenewalResult {
  readonly node: string;
  /** False if the installation was already up to date and nothing was written to its disks. */
  readonly isChanged: boolean;
  readonly isBootOrderChanged?: boolean;
  /** The reason why the firmware's boot order could not be set. */
  readonly warning?: string;
}

/** Lists the installations on this machine with their renewal plans, without writing to their disks. */
export const listRenewableInstallations = (
  ports: SystemRenewalDependencies,
): Promise<Result<readonly InstallationWithRenewalPlan[], AppError>> =>
  runExclusively(ports, async () => {
    const inventory = await ports.readInventory();
    if (!inventory.ok) return inventory;
    const candidates: InstallationWithRenewalPlan[] = [];
    for (const each of findInstallations(inventory.value))
      candidates.push({
        disks: formatDiskList(each.disks),
        plan: await planForInstallation(ports, each, inventory.value),
      });
    return ok(candidates);
  });

/**
 * Renews the installation that `name` selects (see `selectInstallation`). If `confirmedSummary` is given, the plan must
 * still match that summary, which the user confirmed.
 */
export const renewInstalledOs = (
  ports: SystemRenewalDependencies,
  name: string,
  confirmedSummary?: readonly string[],
): Promise<Result<OsRenewalResult, AppError>> =>
  runExclusively(ports, (run) => executeRenewal(ports, run, name, confirmedSummary));

/**
 * Runs `work` while no other operation can run. Even a read-only inspection needs this: every terminal has its own
 * console menu, and an EFI system partition that another menu has mounted would appear to be lost.
 */
async function runExclusively<T>(
  { host, state, medium, requester, signal }: SystemRenewalDependencies,
  work: (run: OperationHandle) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const interrupted = listInterruptedOperations(state).find(({ kind }) => kind === "renew");
  const runner = { host, state, version: medium.version };
  const run =
    interrupted === undefined
      ? beginOperation(runner, "renew", requester)
      : ok(takeOperationOwnership(runner, interrupted.id));
  if (!run.ok) return fail("busy", formatOperationBusyMessage(run.error));
  await unmountInstallLeftovers(host);
  const done = await work(run.value);
  if (done.ok) run.value.succeed();
  // After a stop the operation stays open, so that the next run resumes it.
  else if (signal?.aborted !== true) run.value.fail(formatError(done.error));
  return done;
}

async function executeRenewal(
  ports: SystemRenewalDependencies,
  run: OperationHandle,
  name: string,
  confirmedSummary?: readonly string[],
): Promise<Result<OsRenewalResult, AppError>> {
  const { host, state, report } = ports;
  const planned = await prepareRenewal(ports, name, confirmedSummary);
  if (!planned.ok)
    return err(
      appError(planned.error.code, "cannot renew the installation; nothing was written", { cause: planned.error }),
    );
  const { steps, node, summary } = planned.value;
  if (confirmedSummary === undefined) for (const line of summary) report(line);
  run.plan(steps);
  let isChanged = false;
  const done = await executeSteps(steps, ports.executors, {
    host,
    secrets: new Map(),
    journal: state.journal,
    inventory: ports.readInventory,
    ...(ports.signal === undefined ? {} : { signal: ports.signal }),
    onStep: (step, stepState) => {
      isChanged ||= stepState === "done";
      run.onStep(step, stepState);
    },
    onMessage: (message) => {
      run.report(message);
      if (message !== undefined) report(message);
    },
  });
  if (!done.ok) return done;
  const disks = steps.flatMap((step) =>
    step.kind === "install:loader" ? [{ path: step.device.path, espPartUuid: step.espPartUuid }] : [],
  );
  const registered = await ports.registerBootEntries({ disks, removesStaleEntries: false });
  const firmware = registered.ok
    ? { isBootOrderChanged: registered.value }
    : { warning: formatError(registered.error) };
  return ok({ node, isChanged, ...firmware });
}

async function prepareRenewal(
  ports: SystemRenewalDependencies,
  name: string,
  confirmedSummary?: readonly string[],
): Promise<Result<OsRenewalPlan, AppError>> {
  const { host } = ports;
  const inventory = await ports.readInventory();
  if (!inventory.ok) return inventory;
  const chosen = selectInstallation(findInstallations(inventory.value), name);
  if (!chosen.ok) return chosen;
  // Stop any arrays that an earlier, crashed attempt left running.
  const arrays = chosen.value.disks.flatMap(({ users }) =>
    users.filter(({ kind, isBusy }) => kind === "md" && !isBusy),
  );
  const stopped = await stopSystemArrays(host, [...new Set(arrays.map((array) => `/dev/${array.name}`))]);
  if (!stopped.ok) return stopped;
  const plan = await planForInstallation(ports, chosen.value, inventory.value);
  if (!plan.ok || confirmedSummary === undefined || plan.value.summary.join("\n") === confirmedSummary.join("\n"))
    return plan;
  return fail("changed", "the disks have changed since the renewal plan was shown", { details: plan.value.summary });
}

async function planForInstallation(
  ports: SystemRenewalDependencies,
  installation: InstalledSystemDisks,
  inventory: DiskInventory,
): Promise<Result<OsRenewalPlan, AppError>> {
  const { host, medium } = ports;
  const usable = checkDisksSafeToRenew(installation, inventory);
  if (!usable.ok) return usable;
  const inspection = await inspectInstallation(
    { host, image: medium.image, readNode: (device) => readOfflineNodeState(ports, device) },
    installation,
  );
  return inspection.ok ? planOsRenewal(inspection.value, medium, host.clock.nowMs()) : inspection;
}
