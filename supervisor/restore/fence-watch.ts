/**
 * On a restored node, this watch contacts the stale controllers so that they fence themselves. On a fenced controller,
 * it stops whatever still runs of the old cluster and reports the problem (docs/adr/0605-former-controllers.md).
 */
import type { HealthProblem } from "../../api/checks/model.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { getVirtualIp } from "../../k0s/addresses.ts";
import { isK0sDataOnDataDisk } from "../../provision/first-boot/restore-plan.ts";
import { stopK0sController } from "./datastore/swap.ts";
import { readRestoreRecord } from "../../state/restored.ts";
import { type RestorePeerChecker, createRestorePeerChecker } from "./peer-check.ts";
import { type FencingDependencies, formatFenceReason, unfenceController } from "./fence.ts";
import { readControllerFenceFile } from "../node/lifecycle/fence-file.ts";
import { type Watcher, createWatcher, type WatcherDependencies } from "../node/watch/watch-loop.ts";

/** This interval is usually shorter than the time k0s needs from its start to a quorum. */
const POLL_MS = 5_000;
const BACKUP_UNIT = "corium-backup.service";

export interface FenceWatchDependencies extends FencingDependencies, Pick<WatcherDependencies, "emit"> {
  readonly document: () => Document | undefined;
}

export interface FenceWatcher extends Watcher, Pick<RestorePeerChecker, "answer"> {
  readonly overrule: (who: string, beforeStart?: () => Promise<unknown>) => Promise<Result<void, AppError>>;
  readonly healthProblems: () => readonly HealthProblem[];
}

export function createRestoreFenceWatcher(ports: FenceWatchDependencies): FenceWatcher {
  const { host, state, document } = ports;
  const { greet, answer } = createRestorePeerChecker(ports);
  let fenceReason: string | undefined;
  let k0s: "left" | "stopping" | "stopped" = "left";

  async function stopAll(): Promise<Result<void, AppError>> {
    const stopped = await stopK0sController(host);
    if (!stopped.ok) return stopped;
    const vip = getVirtualIp(document()?.ha);
    // If keepalived had to be killed, it leaves the virtual IP on the interface.
    if (vip !== undefined) await host.exec({ argv: ["ip", "address", "flush", "to", vip], timeoutMs: 10_000 });
    // Pods outlive k0s and stop only when this unit stops. Restart it so that it is active for the next time.
    await host.systemd.restart("corium-pods.service");
    return stopped;
  }

  async function poll(): Promise<void> {
    const order = await readControllerFenceFile(ports);
    fenceReason = order === undefined ? undefined : formatFenceReason(order);
    if (order === undefined) {
      k0s = "left";
      return greet((readRestoreRecord(state.meta)?.former ?? []).map(({ address }) => address));
    }
    // A reset stops everything itself and needs the pods unit to stay stopped.
    if (k0s === "stopped" || state.operations.running()?.kind === "reset") return;
    k0s = "stopping";
    const stopped = await stopAll().finally(() => (k0s = "left"));
    if (!stopped.ok) throw new Error(formatError(stopped.error));
    k0s = "stopped";
  }

  function formatRecoveryHint(): string {
    const currentDocument = document();
    const isOnDataDisk = currentDocument !== undefined && isK0sDataOnDataDisk(currentDocument);
    const wipe = isOnDataDisk ? " (without a cluster file, add --wipe-disks)" : "";
    return `run \`cctl reset NODE --destroy-cluster\`${wipe} and rejoin this node; if the restore was a mistake, power off the restored node and run \`cctl unfence NODE\``;
  }

  const loop = createWatcher(ports, {
    poll,
    pollMs: POLL_MS,
    isSlow: true,
    failure: "fencing failed, so a stale controller may still be running",
  });
  return {
    ...loop,
    healthProblems: () =>
      fenceReason === undefined ? [] : [{ code: "controller-fenced", cause: fenceReason, fix: formatRecoveryHint() }],
    async answer(request) {
      const response = await answer(request);
      if (response !== undefined && (await readControllerFenceFile(ports)) !== undefined) loop.wake();
      return response;
    },
    async overrule(who, beforeStart) {
      if (k0s === "stopping") return fail("busy", "k0s is still being stopped", { hint: "try again in a minute" });
      const unfenced = await unfenceController(ports, who, beforeStart).finally(loop.wake);
      // Until this node has made a backup, the newest ones are those of the restore that was overruled.
      if (unfenced.ok && document()?.backup !== undefined) await host.systemd.start(BACKUP_UNIT, { noBlock: true });
      return unfenced;
    },
  };
}
