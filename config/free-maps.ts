/** Add-on values and `k0s.patch` mean what their readers, Helm and k0s, read in them. Pure. */
import type * as z from "zod";
import { formatPath, type Path } from "./path.ts";
import { metaOf } from "./schema/meta.ts";
import { documentSchema } from "./schema/root.ts";
import { child, fromEntries, shapeOf } from "./schema/walk.ts";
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

/** The schema's root with its free maps read anew; everything else in it is YAML 1.2. */
export function readFreeMaps(root: Plain, from: Origin): Plain {
  const follow = (schema: z.core.$ZodType | undefined, value: unknown, path: Path): unknown => {
    if (schema === undefined) return value;
    const shape = shapeOf(schema);
    if (shape.kind === "record") return metaOf(schema).isYaml11 === true ? reread(value, path, from) : value;
    if (shape.kind === "list" && Array.isArray(value))
      return value.map((item, at) => follow(shape.item, item, [...path, at]));
    if (shape.kind !== "map" || !isMap(value)) return value;
    return fromEntries(
      Object.entries(value).map(([key, item]) => [key, follow(child(shape, key), item, [...path, key])]),
    );
  };
  return follow(documentSchema, root, []) as Plain;
}
