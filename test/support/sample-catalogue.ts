/** Calls every message of a catalogue with sample arguments. */
import type { ValidationProblem } from "../../config/messages/codes.ts";

type Catalogue = Readonly<Record<string, (...args: never[]) => ValidationProblem>>;
/** A message has several samples if its wording depends on its arguments. */
export type Samples<T extends Catalogue> = { readonly [K in keyof T]: readonly Parameters<T[K]>[] };

export const callAll = <T extends Catalogue>(catalogue: T, samples: Samples<T>): readonly ValidationProblem[] =>
  Object.entries(samples).flatMap(([name, calls]) =>
    (calls as readonly (readonly never[])[]).map((args) => (catalogue[name] as Catalogue[string])(...args)),
  );
