/** Opens the record of the cluster that a file describes, and keeps it current while a command runs. */
import { basename } from "node:path";
import type { ClusterFile } from "../../config/cluster/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Files } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";
import {
  type ClusterRecord,
  type MachineRecord,
  type StoredClusterRecord,
  readClusterRecords,
  writeClusterRecord,
} from "./cluster-record.ts";
import { type MachineWithPin, findPinAtAddress, selectClusterRecord, sharesMachines } from "./cluster-select.ts";
import { findHeldNetwork, requireFreeNetwork } from "./sites.ts";
import type { CctlStore } from "./store.ts";

export interface OpenRecord {
  readonly get: () => ClusterRecord;
  /** Returns undefined until a new record is first saved. */
  readonly path: () => string | undefined;
  /** Returns the name that only this cluster has in the store once it is saved, such as `shop` or `shop@2`. */
  readonly localName: () => string;
  /** Lists the records of the other clusters that have the same name. */
  readonly listOthers: () => readonly StoredClusterRecord[];
  /** The records of the other sites behind a hub, whatever their names. Empty if the file has no hub. */
  readonly otherSites: readonly StoredClusterRecord[];
  /** Selects the record again, with the fingerprints that the machines have presented. */
  readonly select: (machines: readonly MachineWithPin[]) => void;
  /** Selects the record with this cluster ID, if none shares a machine with the file. */
  readonly selectById: (clusterId: string) => void;
  /** Merges the given fields into the record, and writes it. Every other field keeps its value. */
  readonly save: (
    machines: readonly (readonly [name: string, fields: MachineRecord])[],
    cluster?: Omit<ClusterRecord, "machines">,
  ) => Promise<Result<void, AppError>>;
}

export async function openClusterRecord(
  context: { readonly files: Files; readonly store: CctlStore },
  { name, hub, machines: listed }: Pick<ClusterFile, "name" | "hub" | "machines">,
): Promise<Result<OpenRecord, AppError>> {
  const stored = await readClusterRecords(context, name);
  if (!stored.ok) return stored;
  const pins = stored.value.length === 0 ? ok([]) : await context.store.nodes();
  if (!pins.ok) return pins;
  const added: { path?: string; record: ClusterRecord } = { record: { hubNetwork: hub?.network, machines: {} } };
  let current = added;
  let selected: readonly MachineWithPin[] = [];
  const select: OpenRecord["select"] = (machines) => {
    selected = machines;
    current = selectClusterRecord(stored.value, machines, hub?.network) ?? added;
  };
  select(listed.map((machine) => ({ machine, pin: findPinAtAddress(pins.value, machine) })));
  const all = hub === undefined ? ok([]) : await readClusterRecords(context, undefined);
  if (!all.ok) return all;
  const otherSites = all.value.filter(({ path, record }) => path !== current.path && findHeldNetwork(record));
  const free = hub === undefined ? ok(undefined) : requireFreeNetwork(hub.network, otherSites);
  if (!free.ok) return free;
  // Machines finish in parallel, and an older record must not be written over a newer one.
  const oneAtATime = createConcurrencyLimiter(1);
  return ok({
    get: () => current.record,
    path: () => current.path,
    localName: () => basename(current.path ?? name, ".json"),
    listOthers: () => stored.value.filter((each) => each !== current),
    otherSites,
    select,
    selectById(clusterId) {
      if (current.path === undefined)
        current = stored.value.find(({ record }) => record.clusterId === clusterId) ?? current;
    },
    async save(machines, cluster) {
      const { record } = current;
      const merged = machines.map(([key, fields]) => [key, { ...record.machines[key], ...fields }]);
      current.record = { ...record, ...cluster, machines: { ...record.machines, ...Object.fromEntries(merged) } };
      return oneAtATime(async () => {
        const written = await writeClusterRecord(context, name, current, (other) =>
          sharesMachines(other, selected, hub?.network),
        );
        if (!written.ok) return written;
        current.path = written.value;
        return ok(undefined);
      });
    },
  });
}
