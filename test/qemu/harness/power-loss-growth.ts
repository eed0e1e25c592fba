/** Adds items to one node repeatedly: once undisturbed, and then with a power loss during each addition. */
import type { Operation } from "../../../api/records.ts";
import { choosePowerLossMoments } from "./power-loss-moments.ts";
import type { SingleVmNode } from "./one-node.ts";
import { expectNoPingLoss } from "./pings.ts";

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
  const first = await scenario.prepare(node, 0);
  let durationMs = 0;
  await addUndisturbed(0, async () => {
    const startedMs = performance.now();
    await first();
    durationMs = performance.now() - startedMs;
  });
  // cctl shows a plan before the operation starts and exits when it ends, so the operation is the last part of the
  // measured time.
  const { createdAtMs = 0, endedAtMs = 0 } = (await newest()) ?? {};

  const cutTimings = [];
  for (const [before, { share }] of choosePowerLossMoments().entries()) {
    const number = before + 1;
    const [add, earlier] = [await scenario.prepare(node, number), await newest()];
    await node.shell.must("sync", 120_000);
    const following = add().catch(() => undefined);
    await Bun.sleep(Math.max(0, durationMs - (endedAtMs - createdAtMs) * (1 - share)));
    const cutAtMs = Date.now();
    await node.cut();
    await node.switchOn();
    await following;
    const finished = await node.until("the operation is over", async () => {
      const last = await newest();
      return last?.endedAtMs !== undefined && last;
    });
    const hasStarted = finished.id !== earlier?.id;
    const isAdded = hasStarted && (await scenario.validate(node, number, finished));
    const when = hasStarted ? ((finished.endedAtMs ?? 0) > cutAtMs ? "during" : "after") : "before";
    cutTimings.push(when);
    process.stdout.write(
      `cut ${when} the operation${hasStarted ? `: ${finished.phase}, ${finished.steps.length} steps` : ""}\n`,
    );
    await addUndisturbed(number, isAdded ? undefined : add);
    const diff = await node.operator.must(["diff", "node1", "--output", "json"], 300_000);
    if (!diff.includes("in-sync")) throw new Error(diff);
  }
  // A single power loss may miss the operation, but if all ten miss, nothing was tested.
  if (cutTimings.length > 1 && !cutTimings.includes("during")) throw new Error("no cut fell into an operation");
}
