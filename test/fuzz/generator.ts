/** The state of a document generator, and the random choices that all blocks of the grammar use. */
import { type DrawRandomInt, pickRandom } from "./secrets.ts";

export type PlainMap = Record<string, unknown>;

export interface GeneratorState {
  readonly draw: DrawRandomInt;
  readonly secrets: string[];
  /** A counter that keeps names, disks, ranges and mount points unique. */
  next: number;
}

export const chance = ({ draw }: GeneratorState): boolean => draw(1) === 1;
/** Includes the field with a probability of one half. */
export const maybe = (generator: GeneratorState, field: string, make: () => unknown): PlainMap =>
  chance(generator) ? { [field]: make() } : {};
/** Includes a whole block with a probability of one third, because smaller documents allow more runs. */
export const seldom = (generator: GeneratorState, field: string, make: () => unknown): PlainMap =>
  generator.draw(2) === 0 ? { [field]: make() } : {};
export const list = <T>(generator: GeneratorState, most: number, make: () => T): T[] =>
  Array.from({ length: generator.draw(most) }, make);
export const unique = (generator: GeneratorState, prefix: string): string => `${prefix}${generator.next++}`;

export function recordSecret(generator: GeneratorState, secret: string): string {
  generator.secrets.push(secret);
  return secret;
}

export function source(generator: GeneratorState): PlainMap {
  const place = chance(generator)
    ? {
        url: "https://seed.example.net/a?b=c",
        ...maybe(generator, "authFile", () => "/etc/corium/secrets/bearer"),
      }
    : { file: "/run/secrets/a b" };
  return { ...place, ...maybe(generator, "waitFor", () => pickRandom(generator.draw, ["90s", "15m", "1m30s", "1h"])) };
}

export const secretOrSource = (
  generator: GeneratorState,
  field: string,
  make: (draw: DrawRandomInt) => string,
): PlainMap =>
  chance(generator)
    ? { [field]: recordSecret(generator, make(generator.draw)) }
    : { [`${field}From`]: source(generator) };

/** Generates content for a free-form map: any YAML values, nested and unusual. */
export function freeFormMap(generator: GeneratorState, depth: number): PlainMap {
  const keys = ["spec", "a", "enabled", "x-y", "no", "__proto__", "constructor", "1", "a b", "é", "", "network", "api"];
  const scalars = [true, false, null, 0, -0, 1.5, 1e-7, 9007199254740991, "", "no", "1:30", "012", "a\nb\n", " x", "é😀", "\u0085", "# x"]; // prettier-ignore
  const value = (left: number): unknown => {
    const kind = generator.draw(left <= 0 ? 1 : 4);
    if (kind < 2) return pickRandom(generator.draw, scalars);
    return kind === 2 ? list(generator, 3, () => value(left - 1)) : map(left - 1);
  };
  const map = (left: number): PlainMap =>
    Object.fromEntries(list(generator, 4, () => [pickRandom(generator.draw, keys), value(left)] as const));
  return map(depth);
}
