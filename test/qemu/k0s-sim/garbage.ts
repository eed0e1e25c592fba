/**
 * Simulates the garbage collector of kube-controller-manager. An object deleted in the foreground stays visible until
 * it is collected. After a restart, collection waits until the previous process's lease has expired.
 */
import { findResourceTypeByName, FOREGROUND_DELETION_FINALIZER, type SimKubeObject } from "./resources.ts";
import type { SimObjectStore } from "./store.ts";

/** The lease duration plus the time to discover all resource types. */
const TAKE_OVER_MS = 20_000;

const LEASE: SimKubeObject = {
  apiVersion: "coordination.k8s.io/v1",
  kind: "Lease",
  metadata: { name: "kube-controller-manager", namespace: "kube-system" },
};

/**
 * Returns a function that runs one garbage collection pass. With `isSingle` there is no leader election, so it does not
 * wait for a lease.
 */
export function createSimGarbageCollector(options: {
  readonly store: SimObjectStore;
  readonly isSingle: boolean;
  readonly leads: () => boolean;
  readonly nowMs: () => number;
}): () => void {
  const { store, isSingle, leads, nowMs } = options;
  let fromMs: number | undefined;
  let lastRevision = 0;
  return () => {
    if (!leads()) {
      fromMs = undefined;
      return;
    }
    fromMs ??= nowMs() + (isSingle || !checkAndCreateLease(store) ? 0 : TAKE_OVER_MS);
    if (nowMs() < fromMs || store.revision() === lastRevision) return;
    lastRevision = store.revision();
    for (const object of store.all()) {
      const { deletionTimestamp, finalizers = [] } = object.metadata;
      if (deletionTimestamp === undefined || !finalizers.includes(FOREGROUND_DELETION_FINALIZER)) continue;
      const remaining = finalizers.filter((each) => each !== FOREGROUND_DELETION_FINALIZER);
      store.put({ ...object, metadata: { ...object.metadata, finalizers: remaining } });
    }
  };
}

function checkAndCreateLease(store: SimObjectStore): boolean {
  const leases = findResourceTypeByName(store.resources(), "leases");
  if (leases === undefined || store.get(leases, "kube-system", LEASE.metadata.name) !== undefined) return true;
  store.put(LEASE);
  return false;
}
