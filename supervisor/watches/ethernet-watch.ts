/** Turns offloads and energy-efficient Ethernet off again after a driver has reset them, and reports what it refuses. */
import { applyEthernetSettings } from "../../provision/network/ethernet.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import { createWatcher, type WatcherDependencies } from "../node/watch-loop.ts";

const POLL_MS = 30_000;

export function createEthernetWatcher({ host, state, emit }: Omit<WatcherDependencies<"operations">, "memoryPath">) {
  let problems: readonly HealthProblem[] = [];
  async function poll(): Promise<void> {
    // These operations set the features themselves.
    if (["apply", "bootstrap"].includes(state.operations.running()?.kind ?? "")) return;
    const applied = await applyEthernetSettings(host);
    problems = applied.ok
      ? [...Map.groupBy(applied.value, ({ link }) => link)].map(([link, found]) => ({
          name: `link ${link}`,
          message: found.map(({ message }) => message).join("; "),
        }))
      : [{ name: "links", message: applied.error.message }];
  }
  const failure = "failed to check the offloads of the network interfaces";
  return { ...createWatcher({ host, emit }, { poll, pollMs: POLL_MS, failure }), healthProblems: () => problems };
}
