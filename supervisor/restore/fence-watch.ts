/**
 * On a restored node: greets the former controllers, so that they stand down. On one that has stood down: stops what still runs
 * of the old cluster, and says so (docs/adr/0605-former-controllers.md).
 */
import type { Document } from "../../config/document.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { virtualAddressOf } from "../../provision/machine/addresses.ts";
import { isOnDataDisk } from "../../provision/first-boot/restore-plan.ts";
import { stop } from "./datastore/swap.ts";
import { readRestored } from "../../state/restored.ts";
import { type Greeter, greeter } from "./greet.ts";
import { type Controller, describeOrder, overrule, readStoodDown } from "./stand-down.ts";
import type { Trouble } from "../node/trouble.ts";
import { type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

/** Less than k0s takes from its start to a quorum, as a rule. */
const POLL_MS = 5_000;

export interface StandDownWatch extends Controller, Pick<WatchPorts, "say"> {
  readonly document: () => Document | undefined;
}

export interface StandDownWatcher extends Watcher, Pick<Greeter, "answer"> {
  readonly overrule: (who: string) => Promise<Result<void, AppError>>;
  readonly troubles: () => readonly Trouble[];
}

export function standDownWatcher(watch: StandDownWatch): StandDownWatcher {
  const { host, state, document } = watch;
  const { greet, answer } = greeter(watch);
  let why: string | undefined;
  let k0s: "left" | "stopping" | "stopped" = "left";

  async function stopAll(): Promise<Result<void, AppError>> {
    const stopped = await stop(host);
    if (!stopped.ok) return stopped;
    const vip = virtualAddressOf(document()?.ha);
    // A keepalived that had to be killed leaves it on the link.
    if (vip !== undefined) await host.exec({ argv: ["ip", "address", "flush", "to", vip], timeoutMs: 10_000 });
    // Pods outlive k0s, and end when this unit stops. It has to be active again for the next time.
    await host.systemd.restart("corium-pods.service");
    return stopped;
  }

  async function look(): Promise<void> {
    const order = await readStoodDown(watch);
    why = order === undefined ? undefined : describeOrder(order);
    if (order === undefined) {
      k0s = "left";
      return greet((readRestored(state.meta)?.former ?? []).map(({ address }) => address));
    }
    // A reset stops all of it itself, and the unit of the pods has to stay stopped.
    if (k0s === "stopped" || state.operations.running()?.kind === "reset") return;
    k0s = "stopping";
    const stopped = await stopAll().finally(() => (k0s = "left"));
    if (!stopped.ok) throw new Error(formatError(stopped.error));
    k0s = "stopped";
  }

  function waysOn(): string {
    const known = document();
    const flags = `--destroy-cluster${known !== undefined && isOnDataDisk(known) ? " --wipe-disks" : ""}`;
    return `\`cctl reset NODE ${flags}\` and have it join anew; if the restore was the mistake, switch that node off and \`cctl overrule NODE\``;
  }

  const loop = watcher(watch, { look, pollMs: POLL_MS, isSlow: true, failure: "a former controller may go on" });
  return {
    ...loop,
    troubles: () => (why === undefined ? [] : [{ name: "stood down", message: `${why}: ${waysOn()}` }]),
    async answer(given) {
      const answered = await answer(given);
      if (answered !== undefined && (await readStoodDown(watch)) !== undefined) loop.wake();
      return answered;
    },
    async overrule(who) {
      if (k0s === "stopping") return fail("busy", "k0s is still being stopped", { hint: "ask again in a minute" });
      return overrule(watch, who).finally(loop.wake);
    },
  };
}
