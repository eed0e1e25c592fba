/** Tells etcd of a move whose operation could not, or was cut off before it had. */
import { tellEtcd } from "../../apply/move/arrive.ts";
import { tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

const POLL_MS = 30_000;

export function moveWatcher(watch: Omit<WatchPorts<"meta" | "operations">, "memoryPath">): Watcher {
  const { host, state } = watch;
  async function look(): Promise<void> {
    const address = state.meta.get("peer-address-due");
    if (address === undefined || state.operations.running() !== undefined) return;
    const told = await tellEtcd(host, state);
    if (told.ok)
      tell(watch, { kind: "moved", severity: "info", message: `etcd has this controller at ${address} now` });
  }
  return watcher(watch, { look, pollMs: POLL_MS, failure: "etcd could not be told of the move", isSlow: true });
}
