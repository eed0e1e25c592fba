/**
 * Manages a node's upgrade lock in its cluster: a controller's Lease and cordon, or a worker's request. These outlast
 * the reboot, so a file is written first to record that they may exist. `corium-upgrade-finish.service` runs as long as
 * that file exists, whichever slot boots.
 */
import { mayBeSeveral } from "../../../apply/cluster-content.ts";
import type { Document } from "../../../config/document.ts";
import { heldBy, readLeaseRecord, releaseLease, takeLease } from "../../../k0s/cluster/lease.ts";
import type { NodeTrial } from "../../../k0s/cluster/model.ts";
import { withdrawRequest } from "../../../k0s/cluster/requests.ts";
import { maySpareController } from "../../../k0s/cluster/spare.ts";
import { readNodes, setCordon } from "../../../k0s/nodes/drain.ts";
import { FOR_UPGRADE } from "../../../k0s/nodes/parse.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { parseJson } from "../../../lib/core/json.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { beginDrain } from "../../operations/drain.ts";
import type { UpgradeService } from "../model.ts";
import { type Obstacle, postpone, TIMER, type TimerPorts } from "./model.ts";
import { failedElsewhere } from "./plan.ts";

export const FINISH_UNIT = "corium-upgrade-finish.service";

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
  readonly trial?: NodeTrial;
}

export const turnFile = ({ paths }: Pick<TimerPorts, "paths">): string => `${paths.stateDir}/state/upgrade-turn.json`;

export const writeTurn = (ports: TimerPorts, lock: UpgradeLockRecord): Promise<Result<void, AppError>> =>
  ports.host.files.write(turnFile(ports), JSON.stringify(lock), { mode: 0o600 });

/**
 * Starts the unit that releases the upgrade lock, if one is held, once no trial boot needs it. During a shutdown the
 * release happens at the next boot.
 */
export async function handOverTurn(ports: TimerPorts): Promise<"none" | "ending"> {
  const found = await ports.host.files.stat(turnFile(ports));
  if (found.ok && found.value === null) return "none";
  await ports.host.systemd.start(FINISH_UNIT, { noBlock: true });
  return "ending";
}

const toPostponement = (result: Result<unknown, AppError>): Result<void, Obstacle> =>
  result.ok ? ok(undefined) : postpone(result.error.code === "lease-held" ? "lease" : "cluster", result.error);

/**
 * On success the cluster can tolerate this controller's reboot. The caller must call `scheduleUpgradeLockRelease`
 * afterwards, whatever the result.
 */
export async function takeTurn(
  ports: TimerPorts,
  document: Document,
  name: string,
  version: string,
): Promise<Result<void, Obstacle>> {
  const { host } = ports;
  const lock: UpgradeLockRecord = {
    holder: `the timer of ${name}`,
    trial: { role: "controller", node: name, version },
  };
  const lease = async () => toPostponement(await takeLease(host, lock.holder, LEASE_SECONDS));
  const checkQuorum = async () =>
    toPostponement(mayBeSeveral(document) ? await maySpareController(host, name) : ok(undefined));
  // Check the Lease before writing the lock file, so that waiting for another node leaves nothing to clean up.
  const found = await readLeaseRecord(host);
  if (!found.ok) return postpone("cluster", found.error);
  const failed = failedElsewhere(found.value, "controller", version);
  if (failed !== undefined) return postpone("failed-elsewhere", failed);
  const held = found.value.lease;
  if (held !== undefined && held.holder !== lock.holder) return toPostponement(heldBy(held));
  const recorded = await writeTurn(ports, lock);
  if (!recorded.ok) return postpone("start", recorded.error);
  const drain = () => drainForTurn(ports, name, lock.holder, () => writeTurn(ports, { ...lock, cordoned: name }));
  // A drain may take ten minutes, so the Lease and the other controllers are checked again afterwards.
  for (const step of [lease, checkQuorum, drain, lease, checkQuorum]) {
    const done = await step();
    if (!done.ok) return done;
  }
  return ok(undefined);
}

/** Skips the drain if the node runs no pods or if no other node could take them. */
export async function drainForTurn(
  ports: TimerPorts,
  name: string,
  holder: string,
  beforeCordon: () => Promise<Result<void, AppError>> = async () => ok(undefined),
): Promise<Result<void, Obstacle>> {
  const nodes = await readNodes(ports.host);
  if (!nodes.ok) return postpone("cluster", nodes.error);
  const own = nodes.value.find((node) => node.name === name);
  const hasOtherSchedulableNode = nodes.value.some((node) => node !== own && node.isReady && !node.isCordoned);
  if (own === undefined || !hasOtherSchedulableNode) return ok(undefined);
  // The Lease holder takes over a cordon that an earlier upgrade left behind.
  if (!own.isCordoned || own.isForUpgrade === true) {
    const recorded = await beforeCordon();
    if (!recorded.ok) return postpone("start", recorded.error);
    const cordoned = await setCordon(ports.host, name, `${holder}${FOR_UPGRADE}`);
    if (!cordoned.ok) return postpone("cluster", cordoned.error);
  }
  const started = beginDrain(ports, { ...own, isCordoned: true }, TIMER);
  if (started.kind === "busy") return postpone("busy", appError("busy", started.message));
  await started.ended;
  const failure = ports.state.operations.get(started.operation)?.failureReason;
  return failure === undefined ? ok(undefined) : postpone("drain", appError("drain", failure));
}

type ReleaseLockPorts = TimerPorts & { readonly upgrades: Pick<UpgradeService, "status"> };

/** Waits for the trial boot to end and then releases the upgrade lock. It keeps retrying until Kubernetes responds. */
export async function finishTurn(ports: ReleaseLockPorts): Promise<Result<void, AppError>> {
  const { host, state, signal } = ports;
  const text = await host.files.readText(turnFile(ports));
  if (!text.ok) return text.error.code === "ENOENT" ? ok(undefined) : text;
  const lock = parseJson(text.value) as UpgradeLockRecord | undefined;
  let triesLeft = FINISH_WARN_AFTER_MS / FINISH_POLL_MS;
  while (!signal.aborted) {
    if (state.operations.running()?.kind !== "upgrade") {
      const released = lock === undefined ? ok(undefined) : await releaseLock(ports, lock);
      if (released.ok) return host.files.remove(turnFile(ports));
      if ((triesLeft -= 1) === 0) {
        const message = `this node's turn to upgrade is over, and can't be given back yet: ${released.error.message}`;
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
  if (trial?.role === "worker") return withdrawRequest(host, trial.node, failed?.version);
  if (cordoned !== undefined) {
    const nodes = await readNodes(host);
    if (!nodes.ok) return nodes;
    const isOurs = nodes.value.some((node) => node.name === cordoned && node.isForUpgrade === true);
    const uncordoned = isOurs ? await setCordon(host, cordoned, undefined) : ok(undefined);
    if (!uncordoned.ok) return uncordoned;
  }
  return releaseLease(host, holder, failed);
}
