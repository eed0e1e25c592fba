/** Reads the node's records, its disks and its cluster membership to plan a reset. This file changes nothing. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { readMountUnits } from "../../provision/reset/unmount.ts";
import { readClusterMembership } from "../../provision/reset/leave.ts";
import type { ClusterMembership } from "../../provision/reset/model.ts";
import type { ResetPlan } from "../../provision/reset/plan.ts";
import { planReset } from "../../provision/reset/plan.ts";
import { listConsoleLinkFiles, listSeedLinkFiles } from "../../provision/seed/set-network.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readRehearsalRecord } from "../../state/restored.ts";
import { listRehearsalDirectories } from "../volume-restore/rehearsal-data.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { readHostnameAndOsInfo } from "../node/machine.ts";
import { inspectVolumesBeforeReset } from "./reset-volumes.ts";

export interface ResetInspectionDependencies {
  readonly host: Host;
  /** Absent if the state database cannot be read. */
  readonly state?: NodeStateStore;
  /** If true, the node is a clone and the cluster is not queried. */
  readonly isClone?: boolean;
  /** If true, the plan keeps the claim where that is possible. */
  readonly isKeepingClaim?: boolean;
  /** If true, the plan erases the volumes if they are on the system disk. */
  readonly isWipingVolumes?: boolean;
  /** The directory that the confirmed plan of a running reset has named. */
  readonly wipedVolumesDirectory?: string | undefined;
  /** It affects the descriptions in the plan, and whether the claim can be kept. */
  readonly encryption?: BootFacts["encryption"];
  readonly readInventory: () => Promise<Result<DiskInventory, AppError>>;
}

export interface PlannedReset {
  readonly hostname: string;
  readonly plan: ResetPlan;
}

export async function readClusterMembershipForReset({
  host,
  state,
  isClone,
}: ResetInspectionDependencies): Promise<Result<ClusterMembership, AppError>> {
  if (isClone === true) return ok({ kind: "clone" });
  const document = state === undefined ? undefined : createCurrentDocumentReader(state)()?.document;
  const peerAddress = state?.baseline.get()?.addresses.peerAddress;
  const hostname = state?.baseline.get()?.hostname ?? (await readHostnameAndOsInfo(host)).hostname;
  // Without the hostname the node's own etcd member would not be found, and it would seem to have left already.
  if (hostname === "") return fail("hostname", "failed to read the hostname");
  return readClusterMembership(host, {
    hostname,
    isInService: state?.baseline.get() !== undefined,
    ...(document === undefined ? {} : { storage: document.storage.type }),
    ...(document?.role === undefined ? {} : { role: document.role }),
    ...(peerAddress === undefined ? {} : { peerAddress }),
  });
}

export async function inspectAndPlanReset(
  ports: ResetInspectionDependencies,
  standing: ClusterMembership,
  isWipingDisks: boolean,
): Promise<Result<PlannedReset, AppError>> {
  const { host, state, encryption } = ports;
  const [machine, inventory, mounts] = [
    await readHostnameAndOsInfo(host),
    await ports.readInventory(),
    await readMountUnits(host),
  ];
  if (!inventory.ok) return inventory;
  if (!mounts.ok) return mounts;
  const document = state === undefined ? undefined : createCurrentDocumentReader(state)()?.document;
  const consoleFiles = await listConsoleLinkFiles(host);
  const seedFiles = await listSeedLinkFiles(host);
  const rehearsal = state && readRehearsalRecord(state.meta);
  const rehearsed = rehearsal && document ? await listRehearsalDirectories(host, document, rehearsal) : [];
  const volumes = await inspectVolumesBeforeReset(host, document, rehearsed);
  const isWipingVolumes = ports.isWipingVolumes === true && !volumes.directory.isOnDataDisk;
  const plan = planReset({
    hostname: machine.hostname,
    standing,
    isWipingDisks,
    ...(ports.isKeepingClaim === true && { keepClaim: { isClaimed: state?.claim.get() !== undefined } }),
    owned: state?.owned.list() ?? [],
    inventory: inventory.value,
    mounts: mounts.value,
    volumes,
    wipedVolumesDirectory: ports.wipedVolumesDirectory ?? (isWipingVolumes ? volumes.directory.path : undefined),
    hasVolumesBlock: document?.volumes !== undefined,
    rehearsed,
    hasLinks: (document?.links ?? []).length > 0,
    hasConsoleAddress: consoleFiles.ok && consoleFiles.value.length > 0,
    hasSeedLinks: seedFiles.ok && seedFiles.value.length > 0,
    passphraseVolumes: (document?.luks ?? []).filter(({ unlock }) => unlock === "passphrase").map(({ name }) => name),
    ...(encryption !== undefined && { encryption: { isUnlockedByTpm: encryption.unlockedBy === "tpm" } }),
    ...(document === undefined ? {} : { cluster: document.cluster.name }),
    ...(document?.role === undefined ? {} : { role: document.role }),
  });
  return ok({ hostname: machine.hostname, plan });
}
