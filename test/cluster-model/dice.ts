/** The random choices of the model's property tests. */
import { createHash } from "node:crypto";

export interface Dice {
  readonly below: (limit: number) => number;
  readonly chance: (percent: number) => boolean;
  readonly pick: <T>(items: readonly T[]) => T | undefined;
}

export function createDice(seed: string): Dice {
  let count = 0;
  const below = (limit: number): number =>
    createHash("sha256")
      .update(`${seed}/${(count += 1)}`)
      .digest()
      .readUInt32BE() % limit;
  return { below, chance: (percent) => below(100) < percent, pick: (items) => items[below(items.length || 1)] };
}
