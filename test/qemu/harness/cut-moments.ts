/** When the power goes while a cluster grows. */
import { testSeed } from "../../support/seed.ts";
import { seeded } from "./write-log.ts";

const SEED = testSeed();
const MOMENTS = 10;

export interface Moment {
  readonly number: number;
  /** Seeded, from 0 to 1. */
  readonly chance: number;
  /** From 0 to 1: one moment lies in each tenth. */
  readonly share: number;
}

export function cutMoments(): readonly Moment[] {
  const random = seeded(SEED);
  return Array.from({ length: MOMENTS }, (_, number) => {
    const chance = random();
    return { number, chance, share: (number + chance) / MOMENTS };
  });
}
