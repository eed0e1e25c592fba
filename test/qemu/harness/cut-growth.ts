/** One node gains something again and again: once in peace, and then with a power cut in the middle of each time. */
import type { Operation } from "../../../state/model.ts";
import { cutMoments } from "./cut-moments.ts";
import type { OneNode } from "./one-node.ts";
import { withoutLoss } from "./pings.ts";

export interface Growth {
  readonly name: string;
  readonly kind: Operation["kind"];
  readonly document: string;
  /** After each boot: lays what `countPings` needs, and gives the address that it pings. */
  readonly layWorkload: (node: OneNode) => Promise<string>;
  /** Gives what an operator runs to add the one of that number; 0 is the first. It throws if cctl fails. */
  readonly prepare: (node: OneNode, number: number) => Promise<() => Promise<unknown>>;
  /** The node has this one and all before it, and they work. */
  readonly expectGained: (node: OneNode, number: number) => Promise<void>;
  /** Throws unless the end of an operation that was cut is right, and says whether the node has gained by it. */
  readonly judge: (node: OneNode, number: number, over: Operation) => Promise<boolean>;
}

export async function growUnderCuts(node: OneNode, growth: Growth): Promise<void> {
  const newest = async () => (await node.operations()).find(({ kind }) => kind === growth.kind);
  const inPeace = async (number: number, add: (() => Promise<unknown>) | undefined): Promise<void> =>
    withoutLoss(`${growth.name} ${number}`, node.shell, await growth.layWorkload(node), async () => {
      await add?.();
      await growth.expectGained(node, number);
    });

  await node.switchOn(growth.document);
  const first = await growth.prepare(node, 0);
  let wholeMs = 0;
  await inPeace(0, async () => {
    const startedMs = performance.now();
    await first();
    wholeMs = performance.now() - startedMs;
  });
  // cctl shows a plan before the operation begins, and ends with it.
  const { createdAtMs = 0, endedAtMs = 0 } = (await newest()) ?? {};

  const ends = [];
  for (const [before, { share }] of cutMoments().entries()) {
    const number = before + 1;
    const [add, earlier] = [await growth.prepare(node, number), await newest()];
    await node.shell.must("sync", 120_000);
    const following = add().catch(() => undefined);
    await Bun.sleep(Math.max(0, wholeMs - (endedAtMs - createdAtMs) * (1 - share)));
    const cutAtMs = Date.now();
    await node.cut();
    await node.switchOn();
    await following;
    const over = await node.until("the operation is over", async () => {
      const last = await newest();
      return last?.endedAtMs !== undefined && last;
    });
    const hasBegun = over.id !== earlier?.id;
    const isGained = hasBegun && (await growth.judge(node, number, over));
    const when = hasBegun ? ((over.endedAtMs ?? 0) > cutAtMs ? "during" : "after") : "before";
    ends.push(when);
    process.stdout.write(`cut ${when} the operation${hasBegun ? `: ${over.phase}, ${over.steps.length} steps` : ""}\n`);
    await inPeace(number, isGained ? undefined : add);
    const diff = await node.operator.must(["diff", "node1", "--output", "json"], 300_000);
    if (!diff.includes("in-sync")) throw new Error(diff);
  }
  // A single cut may miss; ten that all miss have tried nothing.
  if (ends.length > 1 && !ends.includes("during")) throw new Error("no cut fell into an operation");
}
