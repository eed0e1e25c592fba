/** Parses a listing of objects that has their identity and their owners, but none of their content. */
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { KubernetesObjectId } from "./batch.ts";

/** k0s gives this label to each object that it applies, and finds the objects to delete by it alone. */
export const STACK_LABEL = "k0s.k0sproject.io/stack";

/** The UID tells an object from a later one of the same name. */
export interface LiveObjectId extends KubernetesObjectId {
  readonly uid: string;
}

export interface LiveObject extends LiveObjectId {
  readonly owners: readonly LiveObjectId[];
  readonly finalizers: readonly string[];
}

const METADATA_COLUMNS = ["namespace", "name", "uid", "ownerReferences", "finalizers"];
const COLUMNS = ["apiVersion", "kind", ...METADATA_COLUMNS.map((field) => `metadata.${field}`)];

/** The value for `kubectl get -o`. kubectl prints a list as JSON, and nothing for a missing field. */
export const LIVE_OBJECT_TEMPLATE = `jsonpath={range .items[*]}${COLUMNS.map((path) => `{.${path}}`).join('{"\\t"}')}{"\\n"}{end}`;

/** Converts `ownerReferences`. An owner is in its dependent's namespace, or in none. */
export const listOwners = (references: unknown, namespace: string): readonly LiveObjectId[] =>
  (Array.isArray(references) ? references : []).map((reference: unknown) => {
    const textOf = (field: string): string => String(getValueAtPath(reference, [field]));
    return {
      apiVersion: textOf("apiVersion"),
      kind: textOf("kind"),
      namespace,
      name: textOf("name"),
      uid: textOf("uid"),
    };
  });

/** Returns undefined if any line is not what `LIVE_OBJECT_TEMPLATE` prints. */
export function parseLiveObjects(text: string): readonly LiveObject[] | undefined {
  const objects: LiveObject[] = [];
  for (const line of text.split("\n").filter((each) => each !== "")) {
    const columns = line.split("\t");
    const [apiVersion = "", kind = "", namespace = "", name = "", uid = ""] = columns;
    const [references, finalizers] = columns.slice(-2).map((list) => (list === "" ? [] : parseJson(list)));
    if (columns.length !== COLUMNS.length || !Array.isArray(references) || !Array.isArray(finalizers)) return undefined;
    const owners = listOwners(references, namespace);
    objects.push({ apiVersion, kind, namespace, name, uid, owners, finalizers: finalizers.map(String) });
  }
  return objects;
}
