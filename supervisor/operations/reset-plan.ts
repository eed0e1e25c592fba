/** Reads the node's records, its disks and its cluster membership to plan a reset. This file changes nothing. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Inventory } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { readMountUnits } from "../../provision/reset/run-steps.ts";
import { readStanding } from "../../provision/reset/leave.ts";
import type { ClusterPlace } from "../../provision/reset/model.ts";
import type { ResetPlan } from "../../provision/reset/plan.ts";
import { planReset } from "../../provision/reset/plan.ts";
import type { State } from "../../state/open.ts";
import { documentReader } from "../node/known-document.ts";
import { readMachine } from "../node/machine.ts";

export interface ResetReading {
  readonly host: Host;
  /** Absent if the state database cannot be read. */
  readonly state?: State;
  /** If true, the node is a clone and the cluster is not queried. */
  readonly isClone?: boolean;
  readonly readInventory: () => Promise<Result<Inventory, AppError>>;
}

export interface ReadReset {
  readonly hostname: string;
  readonly plan: ResetPlan;
}

export async function readNodeStanding({
  host,
  state,
  isClone,
}: ResetReading): Promise<Result<ClusterPlace, AppError>> {
  if (isClone === true) return ok({ kind: "clone" });
  const document = state === undefined ? undefined : documentReader(state)()?.document;
  const peerAddress = state?.baseline.get()?.addresses.peerAddress;
  const hostname = state?.baseline.get()?.hostname ?? (await readMachine(host)).hostname;
  // Without the hostname the node's own etcd member would not be found, and it would seem to have left already.
  if (hostname === "") return fail("hostname", "the host name can't be read");
  return readStanding(host, {
    hostname,
    isInService: state?.baseline.get() !== undefined,
    ...(document === undefined ? {} : { storage: document.storage.type }),
    ...(document?.role === undefined ? {} : { role: document.role }),
    ...(peerAddress === undefined ? {} : { peerAddress }),
  });
}

export async function readReset(
  ports: ResetReading,
  standing: ClusterPlace,
  isWipingDisks: boolean,
): Promise<Result<ReadReset, AppError>> {
  const { host, state } = ports;
  const [machine, inventory, mounts] = [
    await readMachine(host),
    await ports.readInventory(),
    await readMountUnits(host),
  ];
  if (!inventory.ok) return inventory;
  if (!mounts.ok) return mounts;
  const document = state === undefined ? undefined : documentReader(state)()?.document;
  const plan = planReset({
    hostname: machine.hostname,
    standing,
    isWipingDisks,
    owned: state?.owned.list() ?? [],
    inventory: inventory.value,
    mounts: mounts.value,
    hasLinks: (document?.links ?? []).length > 0,
    passphraseVolumes: (document?.luks ?? []).filter(({ unlock }) => unlock === "passphrase").map(({ name }) => name),
    ...(document === undefined ? {} : { cluster: document.cluster.name }),
    ...(document?.role === undefined ? {} : { role: document.role }),
  });
  return ok({ hostname: machine.hostname, plan });
}
