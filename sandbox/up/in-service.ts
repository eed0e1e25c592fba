/** Follows a node's first boot through cctl. */
import type { NodeAnswer, OperationsAnswer } from "../../api/wire.ts";
import { DEV_UP_CCTL_PATH, runDevCommand, printDevUpProgress } from "./progress.ts";

/** Returns the reason if the bootstrap has failed, in which case there is no point in waiting. */
async function readBootstrapFailure(name: string): Promise<string | undefined> {
  const result = await runDevCommand([DEV_UP_CCTL_PATH, "operations", name, "--output", "json"], "quiet");
  if (result.status !== 0) return undefined;
  const [newest] = (JSON.parse(result.out) as OperationsAnswer).operations;
  return newest?.phase === "failed" ? (newest.failureReason ?? "no reason given") : undefined;
}

export interface InServicePollOptions {
  readonly everyMs: number;
  /** Throws if the node has stopped. */
  readonly check: () => void;
}

/** Reports each step of the node's first boot, and returns once the node is in service. */
export async function followFirstBoot(
  name: string,
  limitSeconds: number,
  { everyMs, check }: InServicePollOptions,
): Promise<void> {
  const deadlineMs = performance.now() + limitSeconds * 1000;
  let shown = "";
  for (;;) {
    const result = await runDevCommand([DEV_UP_CCTL_PATH, "status", name, "--output", "json"], "quiet");
    if (result.status === 0) {
      const node = JSON.parse(result.out) as NodeAnswer;
      if (node.bootstrapped && node.phase === "in-service") return;
      const { operation } = node;
      const activity = operation?.message ?? operation?.step ?? node.phase;
      if (activity !== shown) printDevUpProgress(`${name}: ${activity}`);
      shown = activity;
      const reason = operation === undefined ? await readBootstrapFailure(name) : undefined;
      if (reason !== undefined) throw new Error(`the first boot of ${name} failed: ${reason}`);
    }
    check();
    if (performance.now() > deadlineMs) throw new Error(`timed out: ${name} is not in service after ${limitSeconds} s`);
    await Bun.sleep(everyMs);
  }
}
