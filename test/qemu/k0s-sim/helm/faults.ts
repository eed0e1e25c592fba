/**
 * Looks up simulator faults for individual add-ons. Each line of a fault's file is `NAME` or `NAME@VERSION`, optionally
 * followed by a word.
 */
import { fault, type Fault } from "../stand-in.ts";

export interface Wanted {
  /** The word after the name, or an empty string. */
  readonly how: string;
}

export function wantedOf(name: Fault, release: string, version: string): Wanted | undefined {
  for (const line of (fault(name) ?? "").split("\n")) {
    const [selector = "", how = ""] = line.trim().split(/\s+/);
    if (selector === release || selector === `${release}@${version}`) return { how };
  }
  return undefined;
}
