/** When the power goes while a cluster grows. Each cut costs a boot, so a turn has one of them, another in each round. */
import { seeded } from "./write-log.ts";

const SEED = 20261226;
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
  const all = Array.from({ length: MOMENTS }, (_, number) => {
    const chance = random();
    return { number, chance, share: (number + chance) / MOMENTS };
  });
  const round = process.env["CORIUM_ROUND"] ?? "";
  // Not by the remainder: its file is picked by that, and would never have some of them.
  return round === "" ? all : all.slice(Math.floor(seeded(Number(round))() * MOMENTS)).slice(0, 1);
}
