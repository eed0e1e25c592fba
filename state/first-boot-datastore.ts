/** Records what a first boot may do, and has done, with a datastore that it finds on a reused disk. A reset erases this. */
import type { ExpectedCluster } from "../api/datastore-disk.ts";
import type { KeyValueRepository } from "./meta.ts";

type Reader = Pick<KeyValueRepository, "get">;
type Writer = Pick<KeyValueRepository, "set">;

/** What came with the document. The next document replaces it. */
export interface DatastoreRequest {
  /** The ID of the side that the operator has chosen for the subject `datastore`. */
  readonly side?: string | undefined;
  readonly expected?: ExpectedCluster | undefined;
}

export interface DatastoreDecision {
  /** The UUIDs of the filesystems that were checked. */
  readonly filesystems: readonly string[];
  /** `kept`: k0s starts on the disk's datastore. `to-replace`: a restore has yet to set it aside. `none`: there was none. */
  readonly outcome: "kept" | "to-replace" | "replaced" | "none";
}

/** Returns true if whatever the disk holds from now on is the first boot's own work. Until then the choice may change. */
export const isDatastoreGivenUp = (decision: DatastoreDecision | undefined): boolean =>
  decision?.outcome === "replaced" || decision?.outcome === "none";

export const readDatastoreRequest = (meta: Reader): DatastoreRequest =>
  JSON.parse(meta.get("datastore-request") ?? "{}") as DatastoreRequest;

export const writeDatastoreRequest = (meta: Writer, request: DatastoreRequest): void =>
  meta.set("datastore-request", JSON.stringify(request));

export function readDatastoreDecision(meta: Reader): DatastoreDecision | undefined {
  const text = meta.get("datastore-decision");
  return text === undefined ? undefined : (JSON.parse(text) as DatastoreDecision);
}

export const writeDatastoreDecision = (meta: Writer, decision: DatastoreDecision): void =>
  meta.set("datastore-decision", JSON.stringify(decision));
