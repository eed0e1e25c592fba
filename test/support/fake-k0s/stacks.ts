/**
 * Simulates k0s's manifest applier as it was observed: it tries ten times in a minute, and then stops until a file
 * changes.
 */
import { getValueAtPath } from "../../../config/path.ts";
import { K0S_MANIFESTS_DIR } from "../../../k0s/paths.ts";
import {
  apiKindKey,
  parseManifestObjects,
  type KubernetesObjectId,
  formatObjectName,
  type ManifestObject,
} from "../../../k0s/objects/batch.ts";
import type { FakeHost, FakeProgram } from "../fake-host.ts";
import { formatList, type K0sOutput } from "./call.ts";

const SECOND = 1_000;
/** The time of each attempt, measured from the first. */
const TRIES_MS = [0, 1, 3, 6, 10, 15, 22, 30, 40, 55].map((seconds) => seconds * SECOND);

/** An object that no stack has applied has no `stack`. */
type FakeObject = ManifestObject & { readonly stack?: string };

const metadataOf = ({ whole }: FakeObject, field: string): unknown => getValueAtPath(whole, ["metadata", field]);

/** An object's UID is its display name. */
function formatListing(objects: readonly FakeObject[]): string {
  const rows = objects.map((object) => {
    const lists = ["ownerReferences", "finalizers"].map((field) => JSON.stringify(metadataOf(object, field)) ?? "");
    return [object.apiVersion, object.kind, object.namespace, object.name, formatObjectName(object), ...lists];
  });
  return rows.map((row) => `${row.join("\t")}\n`).join("");
}

export interface FakeStacks {
  /** Handles a listing with `LIVE_OBJECT_TEMPLATE`: of the stack in `selector`, or else of the `resources`. */
  list(fake: FakeHost, resources: string, selector: string | undefined): K0sOutput;
  /** Handles `k0s kubectl get -f -`. */
  find(fake: FakeHost, query: string): K0sOutput;
  readonly journalctl: FakeProgram;
  /** The kinds that the cluster does not know, as `APIVERSION KIND`. */
  readonly unknownKinds: Set<string>;
  /** Maps an object's display name to the reason why the cluster rejects it. */
  readonly refused: Map<string, string>;
  /** The objects in the cluster, by display name. */
  readonly there: Map<string, FakeObject>;
  readonly tries: () => number;
}

/** `delayMs` is the time that k0s takes to notice a changed file. */
export function fakeStacks({ delayMs = SECOND } = {}): FakeStacks {
  const unknownKinds = new Set<string>();
  const refused = new Map<string, string>();
  const there = new Map<string, FakeObject>();
  const lines: { readonly atMs: number; readonly text: string }[] = [];
  /** For each stack, the change that k0s is applying and the number of attempts made. */
  const runs = new Map<string, { readonly stamp: string; readonly startedMs: number; tried: number }>();
  let tries = 0;

  function apply(stack: string, wanted: readonly ManifestObject[], atMs: number, isLast: boolean): boolean {
    tries += 1;
    const errors = wanted.flatMap((object) => {
      const name = formatObjectName(object);
      const reason = refused.get(name);
      if (unknownKinds.has(apiKindKey(object))) {
        return [`mapping error: no matches for kind "${object.kind}" in version "${object.apiVersion}"`];
      }
      if (reason !== undefined) return [`cannot create resource ${object.name}: ${reason}`];
      there.set(name, { ...object, stack });
      return [];
    });
    if (errors.length === 0) {
      prune(stack, wanted);
      return true;
    }
    const error = `component=applier-${stack} error=${JSON.stringify(errors.join("\n"))}`;
    lines.push({
      atMs,
      text: `level=warning msg="Failed to apply manifests in attempt #1, retrying after backoff" ${error}`,
    });
    if (isLast) lines.push({ atMs: atMs + 1, text: `level=error msg="Failed to apply manifests" ${error}` });
    return false;
  }

  /** An object with a finalizer stays, because no controller removes it. */
  function prune(stack: string, wanted: readonly ManifestObject[]): void {
    const kept = new Set(wanted.map(formatObjectName));
    for (const [name, object] of there) {
      const isHeld = (metadataOf(object, "finalizers") ?? metadataOf(object, "ownerReferences")) !== undefined;
      if (object.stack === stack && !kept.has(name) && !isHeld) there.delete(name);
    }
  }

  /**
   * Runs every attempt that is due by now. Doing this lazily is safe, because nothing observes the state in between.
   */
  function catchUp(fake: FakeHost): void {
    const paths = fake.paths(K0S_MANIFESTS_DIR).filter((path) => path.endsWith(".yaml"));
    for (const stack of new Set([...runs.keys(), ...paths.map((path) => path.split("/").at(-2) ?? "")])) {
      const files = paths.filter((path) => path.startsWith(`${K0S_MANIFESTS_DIR}/${stack}/`));
      const touchedMs = Math.max(0, ...files.map((path) => fake.node(path)?.mtimeMs ?? 0));
      // The fake clock may stand still between two writes, so the content counts too.
      const texts = files.map((path) => fake.text(path) ?? "");
      const stamp = [touchedMs, ...files, ...texts].join(" ");
      const known = runs.get(stack);
      const run = known?.stamp === stamp ? known : { stamp, startedMs: touchedMs + delayMs, tried: 0 };
      runs.set(stack, run);
      for (const [index, afterMs] of TRIES_MS.entries()) {
        const atMs = run.startedMs + afterMs;
        if (index < run.tried || atMs > fake.clock.nowMs()) continue;
        run.tried = index + 1;
        const wanted = texts.flatMap(parseManifestObjects);
        if (apply(stack, wanted, atMs, run.tried === TRIES_MS.length)) run.tried = TRIES_MS.length;
      }
    }
  }

  function find(fake: FakeHost, query: string): K0sOutput {
    catchUp(fake);
    const requested: readonly KubernetesObjectId[] = parseManifestObjects(query);
    const unknown = requested.filter((object) => unknownKinds.has(apiKindKey(object)));
    const items = requested.flatMap((object) => {
      const copy = there.get(formatObjectName(object));
      if (copy === undefined) return [];
      const { apiVersion, kind, name, namespace, whole } = copy;
      const annotations = { "k0s.k0sproject.io/last-applied-configuration": JSON.stringify(whole) };
      const live = ["ownerReferences", "deletionTimestamp"].map((field) => [field, metadataOf(copy, field)] as const);
      const more = { uid: formatObjectName(copy), ...Object.fromEntries(live), annotations };
      return [{ apiVersion, kind, metadata: { name, ...(namespace === "" ? {} : { namespace }), ...more } }];
    });
    const stderr = unknown
      .map(({ kind, apiVersion }) => `error: no matches for kind "${kind}" in version "${apiVersion}"\n`)
      .join("");
    return { exitCode: unknown.length === 0 ? 0 : 1, stderr, stdout: formatList(items) };
  }

  return {
    unknownKinds,
    refused,
    there,
    tries: () => tries,
    find,
    list(fake, resources, selector) {
      catchUp(fake);
      const isListed = ({ kind, stack }: FakeObject): boolean =>
        selector === undefined
          ? resources.split(",").includes(`${kind.toLowerCase()}s`)
          : selector.endsWith(`=${stack}`);
      return formatListing([...there.values()].filter(isListed));
    },
    journalctl: ({ argv }, fake) => {
      catchUp(fake);
      const sinceMs = Number(argv.find((each) => each.startsWith("--since=@"))?.slice("--since=@".length)) * SECOND;
      return lines
        .filter(({ atMs }) => atMs >= sinceMs)
        .map(({ atMs, text }) => `${JSON.stringify({ __REALTIME_TIMESTAMP: String(atMs * 1000), MESSAGE: text })}\n`)
        .join("");
    },
  };
}
