/**
 * A storage planning test case: a machine, a document, and what an earlier run left in the journal, in the records and
 * on the disks.
 */
import fc from "fast-check";
import type { Inventory } from "../../lib/core/disk.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { StorageInput, StoragePlan } from "../../provision/storage/plan.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import type { Intent } from "../../state/model.ts";
import { afterStep } from "./after.ts";
import type { Memory } from "./consent.ts";
import type { Draw, StorageDocument } from "./generated.ts";
import { drawDocument } from "./generated.ts";
import { countedUuids, machine, machineNames } from "./machines.ts";

export interface Case {
  readonly document: StorageDocument;
  readonly inventory: Inventory;
  readonly memory: Memory;
}

export const intentOf = (step: StepBase, isOpen: boolean): Intent => ({
  stepId: step.id,
  step,
  disks: step.destroys ?? [],
  openedAtMs: 1,
  ...(isOpen ? {} : { closedAtMs: 2 }),
});

/**
 * Simulates an earlier run that stopped at a random point, and returns what it left on the disks, in the journal and in
 * the records.
 */
function simulateEarlierRun(g: Draw, inventory: Inventory, names: readonly string[], hasVolumes: boolean): Case {
  let document = drawDocument(g, fc, inventory, names, hasVolumes);
  const planned = (): StoragePlan => planStorage({ document, inventory, owned: [], intents: [], uuid: countedUuids() });
  let plan = planned();
  for (let tries = 0; plan.steps.length === 0 && tries < 5; tries += 1) {
    document = drawDocument(g, fc, inventory, names, hasVolumes);
    plan = planned();
  }
  const completedCount = g(fc.nat, { max: plan.steps.length });
  const isInterrupted = g(fc.boolean);
  let inventoryAfter = inventory;
  const intents: Intent[] = [];
  for (const [index, step] of plan.steps.slice(0, isInterrupted ? completedCount + 1 : completedCount).entries()) {
    const isCompleted = index < completedCount;
    inventoryAfter = afterStep(inventoryAfter, step, isCompleted || g(fc.boolean));
    if ((step.destroys ?? []).length > 0) intents.push(intentOf(step, !isCompleted));
  }
  const isRecorded = completedCount === plan.steps.length;
  return { document, inventory: inventoryAfter, memory: { intents, owned: isRecorded ? plan.owned : [] } };
}

export function drawCase(g: Draw, hasVolumes = false): Case {
  const start = machine(g(() => fc.constantFrom(...machineNames)));
  const names = g(() => fc.shuffledSubarray(["data", "logs", "photos"], { minLength: 3 }));
  if (g(fc.boolean)) {
    const memory = { owned: [], intents: [] };
    return { document: drawDocument(g, fc, start, names, hasVolumes), inventory: start, memory };
  }
  const earlier = simulateEarlierRun(g, start, names, hasVolumes);
  // Use either the same document again or a different one with the same names.
  return g(fc.boolean) ? earlier : { ...earlier, document: drawDocument(g, fc, earlier.inventory, names, hasVolumes) };
}

/** Creates a UUID generator with its own prefix, so that its UUIDs differ from those of an earlier run. */
export function freshUuids(prefix: string): () => string {
  const next = countedUuids();
  return () => `${prefix}${next().slice(prefix.length)}`;
}

export const inputOf = ({ document, inventory, memory }: Case): StorageInput => ({
  document,
  inventory,
  ...memory,
  uuid: freshUuids("dddddddd"),
});

/** Formats the parts of a failed test case that are needed to debug it. */
export const tell = ({ document, inventory, memory }: Case): string => {
  const disks = inventory.disks.filter((disk) => disk.signatures.length + disk.users.length > 0);
  return JSON.stringify({ document, memory, arrays: inventory.arrays.slice(0, 5), disks: disks.slice(0, 20) }, null, 1);
};
