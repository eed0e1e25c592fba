/** Keeps track of whether k0s runs, so that a plain `/v1/health` can report it without running a program. */
import type { Document } from "../../config/document.ts";
import { k0sUnitNameOf } from "../../k0s/argv.ts";
import { k0sServiceName } from "../../k0s/service/control.ts";
import { createWatcher, type Watcher, type WatcherDependencies } from "../node/watch/watch-loop.ts";

export interface K0sWatchDependencies extends Pick<WatcherDependencies, "host" | "emit"> {
  /** Returns undefined until the node is in service. */
  readonly document: () => Document | undefined;
}

export interface K0sWatcher extends Watcher {
  /** Returns true if the service was not active when systemd last responded. */
  readonly isDown: () => boolean;
}

const POLL_MS = { up: 30_000, down: 5_000 } as const;

export function createK0sWatcher(watch: K0sWatchDependencies): K0sWatcher {
  let isDown = false;

  async function poll(): Promise<void> {
    const document = watch.document();
    const unit = document && (await watch.host.systemd.status(k0sServiceName(k0sUnitNameOf(document))));
    if (unit === undefined) isDown = false;
    else if (unit.ok) isDown = unit.value.activeState !== "active";
  }

  const pollMs = (): number => (isDown ? POLL_MS.down : POLL_MS.up);
  return {
    ...createWatcher(watch, { poll, pollMs, failure: "failed to check the k0s service", isSlow: true }),
    isDown: () => isDown,
  };
}
