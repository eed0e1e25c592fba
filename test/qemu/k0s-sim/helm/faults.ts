/**
 * Looks up simulator faults for individual add-ons. Each line of a fault's file is `NAME` or `NAME@VERSION`, optionally
 * followed by a word.
 */
import { readSimFault, type SimFaultName } from "../simulator.ts";

export interface ChartFault {
  /** The word after the name, or an empty string. */
  readonly how: string;
}

export function findChartFault(name: SimFaultName, release: string, version: string): ChartFault | undefined {
  for (const line of (readSimFault(name) ?? "").split("\n")) {
    const [selector = "", how = ""] = line.trim().split(/\s+/);
    if (selector === release || selector === `${release}@${version}`) return { how };
  }
  return undefined;
}
