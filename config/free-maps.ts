/** Add-on values and `k0s.patch` mean what their readers, Helm and k0s, read in them. Pure. */
import { formatPath, type Path } from "./path.ts";
import { fromEntries } from "./schema/walk.ts";
import type { Place } from "./yaml.ts";
import { readPlain } from "./yaml11.ts";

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

const replaceIn = (map: unknown, key: string, change: (value: unknown) => unknown): unknown =>
  isMap(map) && Object.hasOwn(map, key)
    ? fromEntries(Object.entries(map).map(([name, value]) => [name, name === key ? change(value) : value]))
    : map;

/** The schema's root with its free maps read anew; everything else in it is YAML 1.2. */
export function readFreeMaps(root: Plain, from: Origin): Plain {
  const withValues = replaceIn(root, "addons", (addons) =>
    Array.isArray(addons)
      ? addons.map((addon: unknown, index) =>
          replaceIn(addon, "values", (values) => reread(values, ["addons", index, "values"], from)),
        )
      : addons,
  );
  const withPatch = replaceIn(withValues, "k0s", (k0s) =>
    replaceIn(k0s, "patch", (patch) => reread(patch, ["k0s", "patch"], from)),
  );
  return withPatch as Plain;
}
