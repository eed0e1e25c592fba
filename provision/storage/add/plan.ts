/**
 * Storage for a node in service. The planner of first boot is given the new entries alone, so that no step can be about
 * one that runs; what it can't know of those is checked here.
 */
import { arrayName } from "../../../config/device.ts";
import type { Document } from "../../../config/document.ts";
import { mountPointsOf } from "../../../config/mount-points.ts";
import { describeContent, describeDisk, holdsData } from "../../../disks/describe.ts";
import { isK0sMount } from "../../../disks/mount.ts";
import { resolveDevice } from "../../../disks/select.ts";
import type { Disk, DiskIdentity, OwnedStorage } from "../../../lib/core/disk.ts";
import { sameDisk } from "../../../lib/core/disk.ts";
import { type Finding, hasErrors } from "../../../lib/core/finding.ts";
import type { PlanningCode } from "../../machine/finding-codes.ts";
import { lintInstalled } from "../installed-lint.ts";
import { planStorage, type StorageInput, type StoragePlan } from "../plan.ts";

/** The lists of the document, each with what its entries are called in records and in the ids of steps. */
const KINDS = { disks: "disk", raid: "raid", luks: "luks" } as const;
const LISTS = ["disks", "raid", "luks"] as const;

export interface AdditionInput extends Omit<StorageInput, "document" | "replaced" | "hasK0sRecord"> {
  readonly running: Document;
  readonly proposal: Document;
  /** Where something is mounted now. */
  readonly mounted: readonly string[];
  /** New mount points that are a file, or are reached through a link. */
  readonly noFolders: readonly string[];
}

export interface TakenDisk {
  /** `raid[data]`. */
  readonly entry: string;
  readonly disk: Disk;
  readonly isOverwritten: boolean;
}

export interface AdditionPlan extends StoragePlan {
  readonly disks: readonly TakenDisk[];
}

/** The proposal with only those disks, arrays and volumes that the node does not have. */
export function addedTo(running: Document, proposal: Document): Document {
  const beyond = <T extends { readonly name: string }>(old: readonly T[], all: readonly T[]): T[] =>
    all.filter(({ name }) => !old.some((each) => each.name === name));
  return {
    ...proposal,
    disks: beyond(running.disks, proposal.disks),
    raid: beyond(running.raid, proposal.raid),
    luks: beyond(running.luks, proposal.luks),
  };
}

/** `disks[media]`, `raid[data]`: as a difference of two documents calls them. */
export const entriesOf = (document: Document): readonly string[] =>
  LISTS.flatMap((list) => document[list].map(({ name }) => `${list}[${name}]`));

export const isStepOf = (document: Document, stepId: string): boolean =>
  LISTS.some((list) => document[list].some(({ name }) => stepId.startsWith(`${KINDS[list]}:${name}:`)));

const entryOf = ({ kind, name }: OwnedStorage): string => `${kind === "disk" ? "disks" : kind}[${name}]`;

export function planAddition(input: AdditionInput): AdditionPlan {
  const { running, proposal, inventory } = input;
  const added = addedTo(running, proposal);
  const points = mountPointsOf(added);
  // To the planner the unit of an entry that runs would be a stale one.
  const written = (input.written ?? []).filter(({ point }) => points.includes(point));
  const storage = planStorage({ ...input, document: added, written });
  const destroyed = storage.steps.flatMap(({ destroys = [] }) => destroys);
  const disks = inventory.disks.flatMap((disk): TakenDisk[] => {
    const isIt = (identity: DiskIdentity): boolean => sameDisk(identity, disk.identity);
    const own = storage.owned.find((each) => each.disks.some(isIt));
    return own === undefined ? [] : [{ entry: entryOf(own), disk, isOverwritten: destroyed.some(isIt) }];
  });
  const findings = [
    ...storage.findings,
    ...lintInstalled(added, inventory).filter(({ severity }) => severity === "error"),
    ...lintPoints(added, { ...input, written }),
    ...lintVolumes(added),
  ].map((finding) => ({ ...finding, path: byName(finding.path, added) }));
  findings.push(...lintTaken(disks, input));
  return hasErrors(findings) ? { steps: [], owned: [], disks: [], findings } : { ...storage, disks, findings };
}

/** A place among the new entries is no place in the operator's file; a name is. */
const byName = (path: string, added: Document): string =>
  path.replace(
    /^(disks|raid|luks)\[(\d+)\]/,
    (_, list: keyof typeof KINDS, at: string) => `${list}[${added[list][Number(at)]?.name}]`,
  );

const error = (code: PlanningCode, path: string, message: string, hint: string): Finding => ({
  severity: "error",
  code,
  path,
  message,
  hint,
});

/** A raw disk, a locked volume and the member of a stopped array are not busy, and the first may even look blank. */
function lintTaken(disks: readonly TakenDisk[], input: AdditionInput): Finding[] {
  const inService = disksInService(input);
  return disks.flatMap(({ entry, disk }) => {
    const user = inService.find(({ identities }) => identities.some((each) => sameDisk(each, disk.identity)));
    if (user === undefined) return [];
    const message = `disk ${describeDisk(disk)} belongs to ${user.entry}, which this node runs`;
    return [error("claimed-twice", entry, message, "name another disk: neither wipe nor --wipe-own takes this one")];
  });
}

/**
 * The records say which they are. The document does where those were lost with the database, and for a raw disk that was
 * swapped or has grown: whoever uses that one finds it by its name.
 */
function disksInService({ running, owned, inventory }: AdditionInput) {
  const isHere = (identity: DiskIdentity): boolean => inventory.disks.some((disk) => sameDisk(disk.identity, identity));
  return LISTS.flatMap((list) =>
    running[list].map((spec) => {
      const entry = `${list}[${spec.name}]`;
      const recorded = owned.find((each) => entryOf(each) === entry)?.disks;
      const isRaw = list === "disks" && spec.filesystem === "none";
      if (recorded !== undefined && (!isRaw || recorded.some(isHere))) return { entry, identities: recorded };
      const refs = "devices" in spec ? [...spec.devices, ...spec.spares] : [spec.device];
      const found = refs.map((ref) => resolveDevice(ref, inventory));
      return { entry, identities: found.flatMap((disk) => (disk.ok ? [disk.value.identity] : [])) };
    }),
  );
}

function lintVolumes({ luks, raid }: Document): Finding[] {
  return luks.flatMap(({ device }, at) => {
    const array = typeof device === "string" ? arrayName(device) : undefined;
    if (array === undefined || raid.some(({ name }) => name === array)) return [];
    const message = `array ${array} is in service, and a volume would overwrite what is on it`;
    return [error("in-use", `luks[${at}].device`, message, "put the volume on a new disk or a new array")];
  });
}

function lintPoints(added: Document, input: AdditionInput): Finding[] {
  return LISTS.flatMap((list) =>
    added[list].flatMap(({ mountPoint }, at) => {
      const why = mountPoint === undefined ? undefined : whyNot(mountPoint, input);
      return why === undefined ? [] : [error("point-taken", `${list}[${at}].mountPoint`, ...why)];
    }),
  );
}

function whyNot(point: string, input: AdditionInput): readonly [message: string, hint: string] | undefined {
  const { running, mounted, noFolders, written = [] } = input;
  const another = "choose another mount point";
  if (isK0sMount(point))
    return [`${point} is in, or above, a folder that k0s uses`, `${another}: k0s gets a disk at first boot only`];
  if (noFolders.includes(point)) return [`${point} is no folder, or is reached through a link`, another];
  const below = [...mounted, ...mountPointsOf(running)].find(
    (each) => each.startsWith(`${point}/`) && !written.some((ours) => ours.point === each),
  );
  if (below !== undefined) return [`a mount at ${point} would hide the one at ${below}`, another];
  if (mounted.includes(point) && !written.some((ours) => ours.point === point))
    return [`something is mounted at ${point} already`, another];
  const outer = mountPointsOf(running).find((each) => point.startsWith(`${each}/`) && !mounted.includes(each));
  if (outer === undefined) return undefined;
  return [`${point} lies in ${outer}, which is not mounted: what is there can't be seen`, `bring ${outer} back first`];
}

/** What the operator agrees to for one disk. */
export function describeTaken({ entry, disk, isOverwritten }: TakenDisk): string {
  const content = holdsData(disk) ? describeContent(disk) : undefined;
  const fate = !isOverwritten
    ? `is taken as it is${content === undefined ? "" : `, with ${content}`}`
    : content === undefined
      ? "shows no data, and is overwritten"
      : `is overwritten, and this is LOST FOR GOOD: ${content}`;
  return `${entry}: disk ${describeDisk(disk)} ${fate}`;
}
