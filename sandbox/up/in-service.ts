/** Follows a node's first boot through cctl. */
import type { NodeAnswer, OperationsAnswer } from "../../api/wire.ts";
import { cctl, run, say } from "./progress.ts";

/** Why the bootstrap failed, when it did: nothing comes of waiting then. */
async function failure(name: string): Promise<string | undefined> {
  const ran = await run([cctl, "operations", name, "--output", "json"], "quiet");
  if (ran.status !== 0) return undefined;
  const [newest] = (JSON.parse(ran.out) as OperationsAnswer).operations;
  return newest?.phase === "failed" ? (newest.failureReason ?? "no reason given") : undefined;
}

export interface Polling {
  readonly everyMs: number;
  /** Throws if the node has stopped. */
  readonly check: () => void;
}

/** Reports each step of the node's first boot, and returns once the node is in service. */
export async function inService(name: string, limitSeconds: number, { everyMs, check }: Polling): Promise<void> {
  const untilMs = performance.now() + limitSeconds * 1000;
  let shown = "";
  for (;;) {
    const ran = await run([cctl, "status", name, "--output", "json"], "quiet");
    if (ran.status === 0) {
      const node = JSON.parse(ran.out) as NodeAnswer;
      if (node.bootstrapped && node.phase === "in-service") return;
      const { operation } = node;
      const doing = operation?.message ?? operation?.step ?? node.phase;
      if (doing !== shown) say(`${name}: ${doing}`);
      shown = doing;
      const reason = operation === undefined ? await failure(name) : undefined;
      if (reason !== undefined) throw new Error(`the first boot of ${name} failed: ${reason}`);
    }
    check();
    if (performance.now() > untilMs) throw new Error(`${name} is not in service after ${limitSeconds} s`);
    await Bun.sleep(everyMs);
  }
}
