/** Applies a manifest stack's objects together, and prunes those that are no longer part of it. */
import { createHash } from "node:crypto";
import { findAdmissionError } from "../admission.ts";
import { findResourceTypeOfObject, type SimKubeObject } from "../resources.ts";
import { writeSimLog } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";

export const K0S_STACK_LABEL = "k0s.k0sproject.io/stack";
const CHECKSUM = "k0s.k0sproject.io/stack-checksum";

/**
 * Applies objects without a namespace first. A rejected object does not block the others, but it prevents pruning.
 * Returns the rejections as k0s words them.
 */
export function applySimStack(
  store: SimObjectStore,
  stack: string,
  objects: readonly SimKubeObject[],
): readonly string[] {
  const failures: string[] = [];
  const applied = new Set<string>();
  const hasNoNamespace = (object: SimKubeObject): boolean => (object.metadata.namespace ?? "") === "";
  for (const object of [...objects.filter(hasNoNamespace), ...objects.filter((each) => !hasNoNamespace(each))]) {
    const failure = applyObject(store, stack, object);
    if (failure === undefined) applied.add(identityOf(object));
    else failures.push(failure);
  }
  if (failures.length === 0) pruneSimStack(store, stack, applied);
  return failures;
}

function applyObject(store: SimObjectStore, stack: string, object: SimKubeObject): string | undefined {
  const { apiVersion, kind, metadata } = object;
  const resource = findResourceTypeOfObject(store.resources(), object);
  if (resource === undefined) return `mapping error: no matches for kind "${kind}" in version "${apiVersion}"`;
  if (resource.isNamespaced && (metadata.namespace ?? "") === "")
    return `cannot create resource ${metadata.name}: the server does not allow this method on the requested resource`;
  const old = store.get(resource, metadata.namespace, metadata.name);
  const checksum = createHash("md5").update(JSON.stringify(object)).digest("hex");
  if (old?.metadata.annotations?.[CHECKSUM] === checksum) return undefined;
  const refused = findAdmissionError(object);
  if (refused !== undefined)
    return old === undefined
      ? `cannot create resource ${metadata.name}: ${refused}`
      : `can't update resource: failed to patch resource: ${refused}`;
  store.put({
    ...old,
    ...object,
    metadata: {
      ...object.metadata,
      ...(old?.metadata.finalizers === undefined ? {} : { finalizers: old.metadata.finalizers }),
      ...(old?.metadata.deletionTimestamp === undefined ? {} : { deletionTimestamp: old.metadata.deletionTimestamp }),
      labels: { ...metadata.labels, [K0S_STACK_LABEL]: stack },
      annotations: {
        ...metadata.annotations,
        [CHECKSUM]: checksum,
        "k0s.k0sproject.io/last-applied-configuration": JSON.stringify(object),
      },
    },
  });
  return undefined;
}

const identityOf = (object: SimKubeObject): string =>
  `${object.kind}|${object.apiVersion.split("/").slice(0, -1).join("/")}|${object.metadata.namespace ?? ""}|${object.metadata.name}`;

/**
 * Deletes the stack's objects that are not in `kept`. Deletion is in the foreground, so an object stays visible until
 * it is garbage collected (garbage.ts).
 */
export function pruneSimStack(store: SimObjectStore, stack: string, kept: ReadonlySet<string>): void {
  for (const object of store.all()) {
    const { labels, deletionTimestamp } = object.metadata;
    if (labels?.[K0S_STACK_LABEL] !== stack || kept.has(identityOf(object))) continue;
    if (object.kind === "Endpoints" || object.kind === "EndpointSlice" || deletionTimestamp !== undefined) continue;
    writeSimLog("info", `pruning ${object.kind} ${object.metadata.name}`, `applier-${stack}`);
    store.remove(object, { isForeground: true });
  }
}
