/** Add-on values and `k0s.patch` mean what their readers, Helm and k0s, read in them. Pure. */
import { formatPath, type Path } from "./path.ts";
import { fromEntries } from "./schema/walk.ts";
import type { Place } from "./yaml.ts";
import { readPlain } from "./yaml11.ts";
import { patternsWhere } from "./schema/table.ts";

type Plain = Readonly<Record<string, unknown>>;

interface Origin {
  readonly places: ReadonlyMap<string, Place>;
  /** The document is what a node runs already. */
  readonly isRunning: boolean;
}

const isMap = (value: unknown): value is Plain => typeof value === "object" && value !== null && !Array.isArray(value);

/** Keys are text as they stand. */
function reread(value: unknown, path: Path, from: Origin): unknown {
  const { places, isRunning } = from;
  if (Array.isArray(value)) return value.map((item: unknown, index) => reread(item, [...path, index], from));
  if (isMap(value)) {
    return fromEntries(Object.entries(value).map(([key, item]) => [key, reread(item, [...path, key], from)]));
  }
  const place = places.get(formatPath(path));
  if (place?.isPlain !== true || place.source === undefined) return value;
  const read = readPlain(place.source);
  // What runs with such a number has it as the text that an earlier release took it for.
  const isTooLarge = typeof read === "number" && Number.isInteger(read) && !Number.isSafeInteger(read);
  return isTooLarge && isRunning ? value : read;
}

const FREE_MAPS = patternsWhere(({ isYaml11 }) => isYaml11 === true).map((pattern) => pattern.split(/\.|(?=\[)/));

/** The schema's root with its free maps read anew; everything else in it is YAML 1.2. */
export function readFreeMaps(root: Plain, from: Origin): Plain {
  const follow = (value: unknown, [key, ...rest]: readonly string[], path: Path): unknown => {
    if (key === undefined) return reread(value, path, from);
    if (key === "[]") return Array.isArray(value) ? value.map((item, at) => follow(item, rest, [...path, at])) : value;
    if (!isMap(value) || !Object.hasOwn(value, key)) return value;
    return { ...value, [key]: follow(value[key], rest, [...path, key]) };
  };
  return FREE_MAPS.reduce((read, keys) => follow(read, keys, []) as Plain, root);
}
