/** Objects as manifests have them, and as the cluster answers for many of them at once. Pure. */
import { readManifest } from "../../config/manifest.ts";
import type { ExecResult } from "../../lib/core/ports.ts";
import { parseJson } from "../../lib/core/json.ts";
import { isMap, valueAt } from "../merge.ts";

export interface ObjectId {
  readonly apiVersion: string;
  readonly kind: string;
  /** Empty where it names none. */
  readonly namespace: string;
  readonly name: string;
}

export interface WantedObject extends ObjectId {
  /** As it stands in its file. */
  readonly whole: unknown;
}

const textAt = (value: unknown, ...path: readonly string[]): string => {
  const found = valueAt(value, path);
  return typeof found === "string" ? found : "";
};

function wantedIn(value: unknown): readonly WantedObject[] {
  const kind = textAt(value, "kind");
  const items = valueAt(value, ["items"]);
  if (kind.endsWith("List") && Array.isArray(items)) return items.flatMap(wantedIn);
  const name = textAt(value, "metadata", "name");
  if (kind === "" || name === "") return [];
  const namespace = textAt(value, "metadata", "namespace");
  return [{ apiVersion: textAt(value, "apiVersion"), kind, namespace, name, whole: value }];
}

/** The objects of a file that parses; others have none. */
export function objectsIn(content: string): readonly WantedObject[] {
  const manifest = readManifest(content);
  return manifest.kind === "objects" ? manifest.objects.flatMap(wantedIn) : [];
}

/** `KIND/[NAMESPACE/]NAME` */
export const shownName = ({ kind, namespace, name }: ObjectId): string =>
  [kind, namespace, name].filter((part) => part !== "").join("/");

/** What `kubectl get -f -` reads: one document each, for in a list a kind that is not there hides all others. */
export const questionFor = (wanted: readonly ObjectId[]): string =>
  wanted
    .map(({ apiVersion, kind, namespace, name }) =>
      JSON.stringify({ apiVersion, kind, metadata: { name, ...(namespace === "" ? {} : { namespace }) } }),
    )
    .join("\n---\n");

const PORTION_OBJECTS = 50;
const PORTION_CHARACTERS = 512 * 1024;

/** So that an answer, which has each object twice and indented, does not outgrow what is read of a program. */
export function portionsOf<T extends ObjectId>(wanted: readonly T[]): readonly (readonly T[])[] {
  const portions: T[][] = [];
  let size = Infinity;
  for (const object of wanted) {
    const own = "whole" in object ? JSON.stringify(object.whole).length : 0;
    const last = portions.at(-1);
    if (last === undefined || last.length >= PORTION_OBJECTS || size + own > PORTION_CHARACTERS) {
      portions.push([object]);
      size = own;
    } else {
      last.push(object);
      size += own;
    }
  }
  return portions;
}

export interface FoundObjects {
  readonly found: readonly unknown[];
  /** `APIVERSION KIND` of those that the cluster does not know. */
  readonly unknownKinds: ReadonlySet<string>;
}

export const kindKey = ({ apiVersion, kind }: Pick<ObjectId, "apiVersion" | "kind">): string => `${apiVersion} ${kind}`;

const UNKNOWN_KIND = /no matches for kind "([^"]+)" in version "([^"]+)"/g;
/** What stands around it, and says nothing else. */
const ADVICE = /^ensure CRDs are installed first\]?$/;

/** In what Kubernetes' client says, as kubectl and k0s print it. */
export const kindsNotFound = (text: string): readonly string[] =>
  [...text.matchAll(UNKNOWN_KIND)].map(([, kind = "", apiVersion = ""]) => kindKey({ apiVersion, kind }));

/** `kubectl get -f - -o json --ignore-not-found`. Undefined: it says something else, which proves nothing. */
export function parseFoundObjects(
  ran: Pick<ExecResult, "exitCode" | "stdout" | "stderr" | "truncated">,
): FoundObjects | undefined {
  const unknownKinds = new Set<string>();
  if (ran.exitCode === null || ran.truncated) return undefined;
  if (ran.exitCode !== 0) {
    for (const line of ran.stderr.trim().split("\n")) {
      const unknown = kindsNotFound(line);
      if (unknown.length === 0 && !ADVICE.test(line)) return undefined;
      for (const kind of unknown) unknownKinds.add(kind);
    }
  }
  if (ran.stdout.trim() === "") return { found: [], unknownKinds };
  const answer = parseJson(ran.stdout);
  if (!isMap(answer)) return undefined;
  const items = valueAt(answer, ["items"]);
  return { found: answer["kind"] === "List" && Array.isArray(items) ? items : [answer], unknownKinds };
}

/** The cluster's own copy of it, whatever version of its group it answers with. */
export function copyOf(wanted: ObjectId, { found }: FoundObjects): unknown {
  const group = (apiVersion: string): string => (apiVersion.includes("/") ? (apiVersion.split("/")[0] ?? "") : "");
  return found.find((object) => {
    const namespace = textAt(object, "metadata", "namespace");
    return (
      textAt(object, "kind") === wanted.kind &&
      group(textAt(object, "apiVersion")) === group(wanted.apiVersion) &&
      textAt(object, "metadata", "name") === wanted.name &&
      // One of the whole cluster has none, whatever its file says.
      (namespace === "" || namespace === wanted.namespace)
    );
  });
}
