/** Finds out which known nodes a cluster file manages. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type ClusterRecord, type StoredClusterRecord, readClusterRecords } from "./cluster-record.ts";
import { findRecordedName } from "./cluster-select.ts";
import type { PinnedNode } from "./pins.ts";

export interface ManagedNode {
  readonly pin: PinnedNode;
  /** The machine's name in the cluster file. */
  readonly name: string;
  readonly record: ClusterRecord;
}

/** False for a machine that `cluster apply` has only planned, as in a dry run. */
export function isManagedMachine({ machines }: ClusterRecord, name: string): boolean {
  const machine = machines[name];
  return machine !== undefined && (machine.isDocumentSent !== false || machine.wasInService === true);
}

export async function findManagedNodes(
  context: Parameters<typeof readClusterRecords>[0],
  pins: readonly PinnedNode[],
): Promise<Result<readonly ManagedNode[], AppError>> {
  const records = await readClusterRecords(context, undefined);
  if (!records.ok) return records;
  return ok(pins.flatMap((pin) => listRecordsOfNode(records.value, pin).slice(0, 1)));
}

/** Returns the node once for each record that manages it. */
export const listRecordsOfNode = (records: readonly StoredClusterRecord[], pin: PinnedNode): readonly ManagedNode[] =>
  records.flatMap(({ record }) => {
    const name = findRecordedName(record, pin);
    return name !== undefined && isManagedMachine(record, name) ? { pin, name, record } : [];
  });

/** A node that no record manages may be in any cluster, so the result is then `unknown`. */
export function compareRecordedClusters(
  records: readonly StoredClusterRecord[],
  one: PinnedNode,
  other: PinnedNode,
): "same" | "other" | "unknown" {
  const [ofOne, ofOther] = [listRecordsOfNode(records, one), listRecordsOfNode(records, other)];
  if (ofOne.length === 0 || ofOther.length === 0) return "unknown";
  return ofOne.some(({ record }) => ofOther.some((each) => each.record === record)) ? "same" : "other";
}
