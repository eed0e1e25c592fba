/**
 * Manages a node's upgrade lock in its cluster: a controller's Lease and cordon, or a worker's request. These outlast
 * the reboot, so a file is written first to record that they may exist. `corium-upgrade-finish.service` runs as long as
 * that file exists, whichever slot boots.
 */
import { canHaveMultipleControllers } from "../../../diff/cluster-content.ts";
import type { Document } from "../../../config/document.ts";
import { upgradeLeaseHeldFailure, type FailedNodeTrialBoot } from "../../../k0s/cluster/model.ts";
import { readUpgradeLeaseRecord, releaseUpgradeLease, acquireUpgradeLease } from "../../../k0s/cluster/lease.ts";
import { withdrawUpgradeLockRequest } from "../../../k0s/cluster/requests.ts";
import { checkOtherControllersAlive } from "../../../k0s/cluster/spare.ts";
import { readClusterNodes, setNodeCordon } from "../../../k0s/nodes/drain.ts";
import { UPGRADE_CORDON_SUFFIX } from "../../../k0s/nodes/parse.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { parseJson } from "../../../lib/core/json.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { startDrainOperation } from "../../operations/drain.ts";
import type { UpgradeService } from "../model.ts";
import {
  type UpgradePostponementCause,
  postponedUpgradeFailure,
  UPGRADE_TIMER_REQUESTER,
  type UpgradeTimerDependencies,
} from "./model.ts";
import { checkReleaseFailedElsewhere } from "./plan.ts";

export const UPGRADE_FINISH_UNIT = "corium-upgrade-finish.service";

/**
 * The Lease covers a slow server's boot, the trial and a rollback boot. A node that never returns blocks the others no
 * longer than this.
 */
const LEASE_SECONDS = 3600;
const FINISH_POLL_MS = 15_000;
/** After a rollback k0s needs several minutes to respond, so a warning is emitted only after this time. */
const FINISH_WARN_AFTER_MS = 15 * 60_000;

/** The next release also reads this record, so fields may only be added. */
interface UpgradeLockRecord {
  readonly holder: string;
  /** The Node's name, if the timer is the one that cordons it. */
  readonly cordoned?: string;
  /** The release being tried and the node trying it. For a worker, a controller holds and releases the Lease. */
  readonly trial?: FailedNodeTrialBoot;
}

export const upgradeLockFilePath = ({ paths }: Pick<UpgradeTimerDependencies, "paths">): string =>
  `${paths.stateDir}/state/upgrade-turn.json`;

export const writeUpgradeLockFile = (
  ports: UpgradeTimerDependencies,
  lock: UpgradeLockRecord,
): Promise<Result<void, AppError>> =>
  ports.host.files.write(upgradeLockFilePath(ports), JSON.stringify(lock), { mode: 0o600 });

/**
 * Starts the unit that releases the upgrade lock, if one is held, once no trial boot needs it. During a shutdown the
 * release happens at the next boot.
 */
export async function scheduleUpgradeLockRelease(ports: UpgradeTimerDependencies): Promise<"none" | "ending"> {
  const found = await ports.host.files.stat(upgradeLockFilePath(ports));
  if (found.ok && found.value === null) return "none";
  await ports.host.systemd.start(UPGRADE_FINISH_UNIT, { noBlock: true });
  return "ending";
}

const toPostponement = (result: Result<unknown, AppError>): Result<void, UpgradePostponementCause> =>
  result.ok
    ? ok(undefined)
    : postponedUpgradeFailure(result.error.code === "lease-held" ? "lease" : "cluster", result.error);

/**
 * On success the cluster can tolerate this controller's reboot. The caller must call `scheduleUpgradeLockRelease`
 * afterwards, whatever the result.
 */
export async function acquireControllerUpgradeLock(
  ports: UpgradeTimerDependencies,
  document: Document,
  name: string,
  version: string,
): Promise<Result<void, UpgradePostponementCause>> {
  const { host } = ports;
  const lock: UpgradeLockRecord = {
    holder: `the timer of ${name}`,
    trial: { role: "controller", node: name, version },
  };
  const lease = async () => toPostponement(await acquireUpgradeLease(host, lock.holder, LEASE_SECONDS));
  const checkQuorum = async () =>
    toPostponement(canHaveMultipleControllers(document) ? await checkOtherControllersAlive(host, name) : ok(undefined));
  // Check the Lease before writing the lock file, so that waiting for another node leaves nothing to clean up.
  const found = await readUpgradeLeaseRecord(host);
  if (!found.ok) return postponedUpgradeFailure("cluster", found.error);
  const failed = checkReleaseFailedElsewhere(found.value, "controller", version);
  if (failed !== undefined) return postponedUpgradeFailure("failed-elsewhere", failed);
  const held = found.value.lease;
  if (held !== undefined && held.holder !== lock.holder) return toPostponement(upgradeLeaseHeldFailure(held));
  const recorded = await writeUpgradeLockFile(ports, lock);
  if (!recorded.ok) return postponedUpgradeFailure("start", recorded.error);
  const drain = () =>
    cordonAndDrainForUpgrade(ports, name, lock.holder, () => writeUpgradeLockFile(ports, { ...lock, cordoned: name }));
  // A drain may take ten minutes, so the Lease and the other controllers are checked again afterwards.
  for (const step of [lease, checkQuorum, drain, lease, checkQuorum]) {
    const done = await step();
    if (!done.ok) return done;
  }
  return ok(undefined);
}

/** Skips the drain if the node runs no pods or if no other node could take them. */
export async function cordonAndDrainForUpgrade(
  ports: UpgradeTimerDependencies,
  name: string,
  holder: string,
  beforeCordon: () => Promise<Result<void, AppError>> = async () => ok(undefined),
): Promise<Result<void, UpgradePostponementCause>> {
  const nodes = await readClusterNodes(ports.host);
  if (!nodes.ok) return postponedUpgradeFailure("cluster", nodes.error);
  const own = nodes.value.find((node) => node.name === name);
  const hasOtherSchedulableNode = nodes.value.some((node) => node !== own && node.isReady && !node.isCordoned);
  if (own === undefined || !hasOtherSchedulableNode) return ok(undefined);
  // The Lease holder takes over a cordon that an earlier upgrade left behind.
  if (!own.isCordoned || own.isForUpgrade === true) {
    const recorded = await beforeCordon();
    if (!recorded.ok) return postponedUpgradeFailure("start", recorded.error);
    const cordoned = await setNodeCordon(ports.host, name, `${holder}${UPGRADE_CORDON_SUFFIX}`);
    if (!cordoned.ok) return postponedUpgradeFailure("cluster", cordoned.error);
  }
  const started = startDrainOperation(ports, { ...own, isCordoned: true }, UPGRADE_TIMER_REQUESTER);
  if (started.kind === "busy") return postponedUpgradeFailure("busy", appError("busy", started.message));
  await started.ended;
  const failure = ports.state.operations.get(started.operation)?.failureReason;
  return failure === undefined ? ok(undefined) : postponedUpgradeFailure("drain", appError("drain", failure));
}

type ReleaseLockPorts = UpgradeTimerDependencies & { readonly upgrades: Pick<UpgradeService, "status"> };

/** Waits for the trial boot to end and then releases the upgrade lock. It keeps retrying until Kubernetes responds. */
export async function releaseUpgradeLockAfterTrial(ports: ReleaseLockPorts): Promise<Result<void, AppError>> {
  const { host, state, signal } = ports;
  const text = await host.files.readText(upgradeLockFilePath(ports));
  if (!text.ok) return text.error.code === "ENOENT" ? ok(undefined) : text;
  const lock = parseJson(text.value) as UpgradeLockRecord | undefined;
  let triesLeft = FINISH_WARN_AFTER_MS / FINISH_POLL_MS;
  while (!signal.aborted) {
    if (state.operations.running()?.kind !== "upgrade") {
      const released = lock === undefined ? ok(undefined) : await releaseLock(ports, lock);
      if (released.ok) return host.files.remove(upgradeLockFilePath(ports));
      if ((triesLeft -= 1) === 0) {
        const message = `this node's upgrade has ended, but it cannot release the cluster's upgrade lock yet: ${released.error.message}`;
        state.events.add({ atMs: host.clock.nowMs(), kind: "upgrade-turn-held", severity: "warning", message });
      }
    }
    await host.clock.sleep(FINISH_POLL_MS, signal);
  }
  return ok(undefined);
}

/** Uncordons before releasing the Lease, because the next node's drain moves pods onto this one. */
async function releaseLock(
  { host, upgrades }: ReleaseLockPorts,
  { holder, cordoned, trial }: UpgradeLockRecord,
): Promise<Result<void, AppError>> {
  const status = await upgrades.status();
  // The timer never picks a version that failed here before, so a recorded failure must come from this trial.
  const failed = status.ok && status.value.failed.some(({ version }) => version === trial?.version) ? trial : undefined;
  if (trial?.role === "worker") return withdrawUpgradeLockRequest(host, trial.node, failed?.version);
  if (cordoned !== undefined) {
    const nodes = await readClusterNodes(host);
    if (!nodes.ok) return nodes;
    const isOurs = nodes.value.some((node) => node.name === cordoned && node.isForUpgrade === true);
    const uncordoned = isOurs ? await setNodeCordon(host, cordoned, undefined) : ok(undefined);
    if (!uncordoned.ok) return uncordoned;
  }
  return releaseUpgradeLease(host, holder, failed);
}
