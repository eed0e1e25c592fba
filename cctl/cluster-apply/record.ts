/** Keeps the cluster's record current while `cctl cluster apply` runs. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";
import type { CctlContext } from "../cli/context.ts";
import { type ClusterRecord, type MachineRecord, writeClusterRecord } from "../store/cluster-record.ts";

export interface OpenRecord {
  readonly get: () => ClusterRecord;
  /** Merges the given fields into the record, and writes it. Every other field keeps its value. */
  readonly save: (
    machines: readonly (readonly [name: string, fields: MachineRecord])[],
    cluster?: Omit<ClusterRecord, "machines">,
  ) => Promise<Result<void, AppError>>;
}

export function openRecord(context: CctlContext, clusterName: string, initial: ClusterRecord): OpenRecord {
  let record = initial;
  // Machines finish in parallel, and an older record must not be written over a newer one.
  const oneAtATime = createConcurrencyLimiter(1);
  return {
    get: () => record,
    async save(machines, cluster) {
      const merged = machines.map(([name, fields]) => [name, { ...record.machines[name], ...fields }]);
      record = { ...record, ...cluster, machines: { ...record.machines, ...Object.fromEntries(merged) } };
      return oneAtATime(() => writeClusterRecord(context, clusterName, record));
    },
  };
}
