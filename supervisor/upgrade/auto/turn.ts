/**
 * A node's turn in its cluster: a controller's Lease and cordon, or a worker's request. They outlast the reboot, so a file says
 * beforehand that they may be there, and `corium-upgrade-finish.service` runs for as long as that file is, in whichever slot boots.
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

/** A slow server's boot, the trial, and the boot back. A node that never returns holds nobody up for longer. */
const LEASE_SECONDS = 3600;
const FINISH_LOOK_MS = 15_000;
/** After the way back k0s needs some minutes until it answers. */
const FINISH_PATIENCE_MS = 15 * 60_000;

/** Read by the next release too: fields are only added. */
interface Turn {
  readonly holder: string;
  /** The Node, where it is the timer that cordons it. */
  readonly cordoned?: string;
  /** What is tried in this turn, and where. On a worker it is a controller that holds and gives back. */
  readonly trial?: NodeTrial;
}

export const turnFile = ({ paths }: Pick<TimerPorts, "paths">): string => `${paths.stateDir}/state/upgrade-turn.json`;

export const writeTurn = (ports: TimerPorts, turn: Turn): Promise<Result<void, AppError>> =>
  ports.host.files.write(turnFile(ports), JSON.stringify(turn), { mode: 0o600 });

/** Has the turn ended, if there is one, as soon as no trial needs it. During a shutdown that is left to the next boot. */
export async function handOverTurn(ports: TimerPorts): Promise<"none" | "ending"> {
  const found = await ports.host.files.stat(turnFile(ports));
  if (found.ok && found.value === null) return "none";
  await ports.host.systemd.start(FINISH_UNIT, { noBlock: true });
  return "ending";
}

const asObstacle = (asked: Result<unknown, AppError>): Result<void, Obstacle> =>
  asked.ok ? ok(undefined) : postpone(asked.error.code === "lease-held" ? "lease" : "cluster", asked.error);

/** Afterwards the cluster can do without this controller. However it ends, `handOverTurn` has to follow. */
export async function takeTurn(
  ports: TimerPorts,
  document: Document,
  name: string,
  version: string,
): Promise<Result<void, Obstacle>> {
  const { host } = ports;
  const turn: Turn = { holder: `the timer of ${name}`, trial: { role: "controller", node: name, version } };
  const lease = async () => asObstacle(await takeLease(host, turn.holder, LEASE_SECONDS));
  const spare = async () => asObstacle(mayBeSeveral(document) ? await maySpareController(host, name) : ok(undefined));
  // Waiting for the others leaves nothing that would have to be given back.
  const found = await readLeaseRecord(host);
  if (!found.ok) return postpone("cluster", found.error);
  const failed = failedElsewhere(found.value, "controller", version);
  if (failed !== undefined) return postpone("failed-elsewhere", failed);
  const held = found.value.lease;
  if (held !== undefined && held.holder !== turn.holder) return asObstacle(heldBy(held));
  const noted = await writeTurn(ports, turn);
  if (!noted.ok) return postpone("start", noted.error);
  const drain = () => drainForTurn(ports, name, turn.holder, () => writeTurn(ports, { ...turn, cordoned: name }));
  // A drain may take ten minutes, after which neither answer is certain any more.
  for (const step of [lease, spare, drain, lease, spare]) {
    const done = await step();
    if (!done.ok) return done;
  }
  return ok(undefined);
}

/** Not where the node runs no pods, or no other node could take them. */
export async function drainForTurn(
  ports: TimerPorts,
  name: string,
  holder: string,
  beforeCordon: () => Promise<Result<void, AppError>> = async () => ok(undefined),
): Promise<Result<void, Obstacle>> {
  const nodes = await readNodes(ports.host);
  if (!nodes.ok) return postpone("cluster", nodes.error);
  const own = nodes.value.find((node) => node.name === name);
  const hasRoom = nodes.value.some((node) => node !== own && node.isReady && !node.isCordoned);
  if (own === undefined || !hasRoom) return ok(undefined);
  // Who holds the Lease takes over the cordon that an earlier upgrade has left.
  if (!own.isCordoned || own.isForUpgrade === true) {
    const noted = await beforeCordon();
    if (!noted.ok) return postpone("start", noted.error);
    const cordoned = await setCordon(ports.host, name, `${holder}${FOR_UPGRADE}`);
    if (!cordoned.ok) return postpone("cluster", cordoned.error);
  }
  const begun = beginDrain(ports, { ...own, isCordoned: true }, TIMER);
  if (begun.kind === "busy") return postpone("busy", appError("busy", begun.message));
  await begun.ended;
  const failure = ports.state.operations.get(begun.operation)?.failureReason;
  return failure === undefined ? ok(undefined) : postpone("drain", appError("drain", failure));
}

type Finishing = TimerPorts & { readonly upgrades: Pick<UpgradeService, "status"> };

/** Waits for the end of the trial, then gives the turn back; it goes on trying until Kubernetes answers. */
export async function finishTurn(ports: Finishing): Promise<Result<void, AppError>> {
  const { host, state, signal } = ports;
  const text = await host.files.readText(turnFile(ports));
  if (!text.ok) return text.error.code === "ENOENT" ? ok(undefined) : text;
  const turn = parseJson(text.value) as Turn | undefined;
  let triesLeft = FINISH_PATIENCE_MS / FINISH_LOOK_MS;
  while (!signal.aborted) {
    if (state.operations.running()?.kind !== "upgrade") {
      const given = turn === undefined ? ok(undefined) : await giveBack(ports, turn);
      if (given.ok) return host.files.remove(turnFile(ports));
      if ((triesLeft -= 1) === 0) {
        const message = `this node's turn to upgrade is over, and can't be given back yet: ${given.error.message}`;
        state.events.add({ atMs: host.clock.nowMs(), kind: "upgrade-turn-held", severity: "warning", message });
      }
    }
    await host.clock.sleep(FINISH_LOOK_MS, signal);
  }
  return ok(undefined);
}

/** The Lease last: the next node drains into this one. */
async function giveBack(
  { host, upgrades }: Finishing,
  { holder, cordoned, trial }: Turn,
): Promise<Result<void, AppError>> {
  const status = await upgrades.status();
  // The timer takes no version that had failed here before.
  const failed = status.ok && status.value.failed.some(({ version }) => version === trial?.version) ? trial : undefined;
  if (trial?.role === "worker") return withdrawRequest(host, trial.node, failed?.version);
  if (cordoned !== undefined) {
    const nodes = await readNodes(host);
    if (!nodes.ok) return nodes;
    const isOurs = nodes.value.some((node) => node.name === cordoned && node.isForUpgrade === true);
    const opened = isOurs ? await setCordon(host, cordoned, undefined) : ok(undefined);
    if (!opened.ok) return opened;
  }
  return releaseLease(host, holder, failed);
}
