/**
 * Remembers the cluster that each node last reported, so that lists can name a site that is down. The file is only a
 * cache for display: no change to a node depends on it, and a damaged one counts as empty.
 */
import * as z from "zod";
import { parseJson } from "../../lib/core/json.ts";
import type { Files } from "../../lib/core/ports.ts";
import type { CctlStore } from "./store.ts";

const seenClusterSchema = z.object({
  cluster: z.string(),
  clusterID: z.string().optional(),
  endpoint: z.string().optional(),
  /** The name of the cluster record that has the node, such as `shop@2`. */
  recordName: z.string().optional(),
  /** Set if that record is in another store, from which `cctl pki issue --to` copied the name. */
  isRecordElsewhere: z.literal(true).optional(),
  role: z.string().optional(),
});
const reportedSchema = seenClusterSchema.omit({ recordName: true, isRecordElsewhere: true });

export type SeenCluster = z.output<typeof seenClusterSchema>;
export type SeenClustersByFingerprint = Readonly<Record<string, SeenCluster>>;

/** Picks the fields to remember from a node's status. Returns undefined if it names no cluster. */
export const parseSeenCluster = (status: unknown): SeenCluster | undefined => reportedSchema.safeParse(status).data;

export async function readSeenClusters(store: CctlStore): Promise<SeenClustersByFingerprint> {
  const text = await store.readText("seenClusters");
  const json = text.ok ? parseJson(text.value ?? "{}") : undefined;
  return z.record(z.string(), seenClusterSchema).safeParse(json).data ?? {};
}

/** A failure is ignored, because listing the nodes must also work with a read-only store. */
export async function writeSeenClusters(
  files: Files,
  store: CctlStore,
  seen: SeenClustersByFingerprint,
): Promise<void> {
  await files.write(store.path("seenClusters"), `${JSON.stringify(seen, undefined, 2)}\n`, { mode: 0o644 });
}
