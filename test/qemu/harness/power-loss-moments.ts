/** Chooses the moments at which power is cut while a cluster grows. */
import { testSeed } from "../../support/seed.ts";
import { createSeededFloatGenerator } from "./write-log.ts";

const SEED = testSeed();
const MOMENT_COUNT = 10;

export interface PowerLossMoment {
  readonly number: number;
  /** A seeded random number from 0 to 1. */
  readonly chance: number;
  /** The moment as a fraction of the operation, from 0 to 1. Each tenth contains one moment. */
  readonly share: number;
}

export function choosePowerLossMoments(): readonly PowerLossMoment[] {
  const random = createSeededFloatGenerator(SEED);
  return Array.from({ length: MOMENT_COUNT }, (_, number) => {
    const chance = random();
    return { number, chance, share: (number + chance) / MOMENT_COUNT };
  });
}
