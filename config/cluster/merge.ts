/** Merges the blocks of a cluster file into the fields of one machine. */
import type * as z from "zod";
import { normalizeInterfaceMatch } from "../values/names.ts";
import { API_SERVER_FIELDS } from "../kubernetes/patch-arguments.ts";
import { findEmptyKeyProblem } from "../schema/empty-keys.ts";
import { documentSchema } from "../schema/root.ts";
import { getChildSchema, getSchemaShape, selectUnionBranch } from "../schema/walk.ts";
import type { DocumentProblem } from "../yaml/yaml.ts";
import { getTree, getTreeValue, isBlankTree, isNullTree, withTree } from "./tree.ts";
import type { ListTree, MapTree, Tree } from "./tree.ts";

/** The lists whose entries merge, with the fields that name an entry. Every other list is replaced as a whole. */
const NAMED_LISTS: ReadonlyMap<string, readonly string[]> = new Map([
  ...["addons", "manifests", "manifests[].files", "images", "backupStore.senders"].map(
    (list) => [list, ["name"]] as const,
  ),
  ...["raid", "luks", "disks", "wireguard"].map((list) => [list, ["name"]] as const),
  ["links", ["name", "match"]],
  ["registries", ["host"]],
] as (readonly [string, readonly string[]])[]);

/** Returns the field that names this entry, or undefined if the list's entries do not merge by name. */
export const findEntryNameField = (pattern: string, entry: object): string | undefined =>
  NAMED_LISTS.get(pattern)?.find((field) => field in entry);

interface MergePlace {
  /** Undefined inside a free-form map and below an unknown key. */
  readonly schema: z.core.$ZodType | undefined;
  /** The field's pattern, such as `manifests[].files`. */
  readonly pattern: string;
  readonly report: (problem: DocumentProblem) => void;
}

/**
 * Merges `overlay` into `base`. A null removes a field, except that it stays to turn the firewall off. `report` receives
 * the keys of `overlay` that have no value.
 */
export const mergeBlocks = (base: MapTree, overlay: MapTree, report: MergePlace["report"] = () => {}): MapTree =>
  mergeMaps(base, overlay, { schema: documentSchema, pattern: "", report });

function mergeValues(base: Tree | undefined, overlay: Tree, place: MergePlace): Tree {
  if (base?.kind === "map" && overlay.kind === "map") return mergeMaps(base, overlay, place);
  const nameFields = place.schema === undefined ? undefined : NAMED_LISTS.get(place.pattern);
  if (base?.kind !== "list" || overlay.kind !== "list" || nameFields === undefined) return overlay;
  return mergeNamedLists(base, overlay, nameFields, place);
}

function mergeMaps(base: MapTree, overlay: MapTree, { schema, pattern, report }: MergePlace): MapTree {
  const shape = schema === undefined ? undefined : selectUnionBranch(getSchemaShape(schema), {});
  // In a free-form map, null is a value: it makes Helm and k0s drop a default.
  const fields = shape?.kind === "map" || (shape?.kind === "record" && !shape.isFree) ? shape : undefined;
  const entries = new Map(base.entries);
  for (const [key, value] of overlay.entries) {
    const field = fields === undefined ? undefined : getChildSchema(fields, key);
    if (field === undefined || !isNullTree(value) || getTree(base, key) === undefined) {
      const place = { schema: field, pattern: pattern === "" ? key : `${pattern}.${key}`, report };
      entries.set(key, mergeValues(base.entries.get(key), value, place));
    } else if (isBlankTree(value)) {
      const name = fields?.kind === "map" ? key : "this key";
      const found = findEmptyKeyProblem({ name, field }, { isBlank: true });
      if (found !== undefined) report({ ...found, path: value.origin ?? [] });
    } else if (pattern === "" && key === "firewall") entries.set(key, value);
    else entries.delete(key);
  }
  // A missing field is reported at the first block that has the map, which is once for all machines.
  return { kind: "map", entries, origin: base.origin ?? overlay.origin };
}

function mergeNamedLists(
  base: ListTree,
  overlay: ListTree,
  nameFields: readonly string[],
  place: MergePlace,
): ListTree {
  const nameOf = (entry: Tree): string | undefined =>
    nameFields.flatMap((field) => {
      const name = getTreeValue(entry, field);
      if (typeof name !== "string") return [];
      return field === "match" ? normalizeInterfaceMatch(name) : field === "host" ? name.toLowerCase() : name;
    })[0];
  const shape = place.schema === undefined ? undefined : getSchemaShape(place.schema);
  const entryPlace = { ...place, schema: shape && getChildSchema(shape, 0), pattern: `${place.pattern}[]` };
  const items = [...base.items];
  const unmerged = new Map(base.items.map((entry, index) => [nameOf(entry), index]));
  unmerged.delete(undefined);
  for (const entry of overlay.items) {
    const index = unmerged.get(nameOf(entry));
    // A name that one block uses twice stays in the list twice, so that validation reports it.
    unmerged.delete(nameOf(entry));
    if (index === undefined) items.push(entry);
    else items[index] = mergeValues(items[index], entry, entryPlace);
  }
  return { kind: "list", items, origin: base.origin };
}

/** The fields of `all` that workers do not get, because a worker refuses or ignores them. */
const CONTROLLER_ONLY_FIELDS: readonly string[] = [
  "ha",
  "addons",
  "manifests",
  "backup",
  "storage",
  "cluster.subjectAltNames",
  "network.handover",
  "k0s",
  ...API_SERVER_FIELDS.map((key) => `kubernetes.${key}`),
];

export const withoutControllerFields = (all: MapTree): MapTree =>
  CONTROLLER_ONLY_FIELDS.reduce((map, field) => withTree(map, field.split("."), undefined), all);
