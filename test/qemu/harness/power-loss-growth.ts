/** Adds items to one node repeatedly: once undisturbed, and then with a power loss during each addition. */
import type { Operation } from "../../../api/records.ts";
import { until } from "../../../sandbox/until.ts";
import { waitForK0s } from "./k0s-after-boot.ts";
import { choosePowerLossMoments } from "./power-loss-moments.ts";
import type { SingleVmNode } from "./one-node.ts";
import { expectNoPingLoss } from "./pings.ts";

/** By default, power is cut at the start, in the middle and near the end. CORIUM_ALL_CUTS=1 cuts it in every tenth. */
export const GROWTH_POWER_LOSSES = choosePowerLossMoments().filter(
  ({ number }) => process.env["CORIUM_ALL_CUTS"] === "1" || [0, 4, 7].includes(number),
);

export interface GrowthScenario {
  readonly name: string;
  readonly kind: Operation["kind"];
  readonly document: string;
  /** Sets up what `countPings` needs after each boot, and returns the address to ping. */
  readonly layWorkload: (node: SingleVmNode) => Promise<string>;
  /** Returns the function that adds item `number` (from 0) as an operator would. That function throws if cctl fails. */
  readonly prepare: (node: SingleVmNode, number: number) => Promise<() => Promise<unknown>>;
  /** Expects the node to have this item and all earlier ones, in working order. */
  readonly expectGained: (node: SingleVmNode, number: number) => Promise<void>;
  /** Throws unless an interrupted operation ended correctly. Returns whether it added the item. */
  readonly validate: (node: SingleVmNode, number: number, finished: Operation) => Promise<boolean>;
}

export async function runGrowthWithPowerLosses(node: SingleVmNode, scenario: GrowthScenario): Promise<void> {
  const newest = async () => (await node.operations()).find(({ kind }) => kind === scenario.kind);
  const addUndisturbed = async (number: number, add: (() => Promise<unknown>) | undefined): Promise<void> =>
    expectNoPingLoss(`${scenario.name} ${number}`, node.shell, await scenario.layWorkload(node), async () => {
      await add?.();
      await scenario.expectGained(node, number);
    });

  await node.switchOn(scenario.document);
  await addUndisturbed(0, await scenario.prepare(node, 0));
  const { createdAtMs, endedAtMs = createdAtMs } = await node.until("the first operation", newest);
  const durationMs = endedAtMs - createdAtMs;

  const cutTimings = [];
  for (const [before, { share }] of GROWTH_POWER_LOSSES.entries()) {
    const number = before + 1;
    const add = await scenario.prepare(node, number);
    const earlier = await node.until("the previous operation", newest);
    await node.shell.must("sync", 120_000);
    const following = add().catch(() => undefined);
    // cctl plans first, which takes a varying time, so the moment is counted from the start of the operation.
    const hasStarted = async (): Promise<boolean> => {
      const last = await newest();
      return last !== undefined && last.id !== earlier.id;
    };
    await until("the operation has started", hasStarted, { limitMs: 600_000, everyMs: durationMs / 20 });
    await Bun.sleep(durationMs * share);
    const cutAtMs = Date.now();
    await node.cut();
    await node.switchOn();
    await waitForK0s(node);
    await following;
    const finished = await node.until("the operation is over", async () => {
      const last = await newest();
      return last?.endedAtMs !== undefined && last;
    });
    if (finished.id === earlier.id) throw new Error("the node has forgotten the interrupted operation");
    const isAdded = await scenario.validate(node, number, finished);
    const when = (finished.endedAtMs ?? 0) > cutAtMs ? "during" : "after";
    cutTimings.push(when);
    process.stdout.write(`cut ${when} the operation: ${finished.phase}, ${finished.steps.length} steps\n`);
    await addUndisturbed(number, isAdded ? undefined : add);
    const diff = await node.operator.must(["diff", "node1", "--output", "json"], 300_000);
    if (!diff.includes("in-sync")) throw new Error(diff);
  }
  // A single power loss may miss the operation, but if all miss, nothing was tested.
  if (!cutTimings.includes("during")) throw new Error("no cut fell into an operation");
}
