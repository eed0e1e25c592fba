/**
 * Validates a request to replace a disk of the mirrored system and plans its steps. The planner is pure, and a refused
 * request has no steps.
 */
import { describeDisk } from "../../../disks/describe.ts";
import { listUnsharedLinks, resolveDiskRef } from "../../../disks/select.ts";
import type { SystemMirror, MirrorDisk } from "../../../boot/mirror/model.ts";
import { isMirrorFullySynced } from "../../../boot/mirror/parse.ts";
import { SYSTEM_ARRAY_NAME } from "../../../boot/mirror/report.ts";
import type { Disk, DiskIdentity } from "../../../lib/core/disk.ts";
import { type Finding, errorFinding } from "../../../lib/core/finding.ts";
import { hasErrors } from "../../../lib/core/finding.ts";
import type { DiskReplacementPlan, DiskReplacementRequest } from "../replace-plan.ts";
import type { StorageOwnershipInput } from "../ownership.ts";
import { withDiskReplacementHint, lintDiskNotOwned } from "../replace-plan.ts";
import { lintOwnDataProtected } from "../ownership.ts";
import { planSystemDiskReplacement } from "./plan.ts";

export interface SystemDiskReplaceRequestInput extends StorageOwnershipInput {
  readonly request: DiskReplacementRequest;
  /** The request's number, which becomes part of its step ids. */
  readonly id: number;
  /** True if the replacement was started earlier, in which case the old disk has already been validated. */
  readonly isResumed: boolean;
  readonly installation: string;
  readonly mirror: SystemMirror;
}

export function planSystemDiskReplaceRequest(input: SystemDiskReplaceRequestInput): DiskReplacementPlan {
  const { request, mirror, inventory, installation, id } = input;
  const named = inventory.disks.filter((disk) => isNamed(disk, request.old));
  if (named.length > 1) return { findings: [ambiguousOldDiskFinding(request.old, named)], steps: [] };
  const [oldDisk] = named;
  const survivors = mirror.disks.filter(({ isInSync, path }) => isInSync && path !== oldDisk?.path);
  const oldDiskRefusal = input.isResumed ? undefined : lintOldDisk(input, oldDisk, survivors);
  if (oldDiskRefusal !== undefined) return { findings: [oldDiskRefusal], steps: [] };
  const survivor = inventory.disks.find(({ path }) => path === survivors[0]?.path);
  if (survivor === undefined) return { findings: [arrayLostFinding], steps: [] };
  const found = resolveDiskRef(request.new.startsWith("/") ? request.new : { serial: request.new }, inventory);
  if (!found.ok) {
    const { code, message, details, hint = "`cctl disk list NODE` shows every disk" } = found.error;
    return { findings: [{ ...errorFinding(code, "new", message, hint), ...(details && { details }) }], steps: [] };
  }
  const replacement = found.value;
  const plan = planSystemDiskReplacement({
    inventory,
    installation,
    survivor,
    replacement,
    isWipeAllowed: request.isWipeAllowed,
    path: "new",
    prefix: systemDiskReplacementStepPrefix(id),
  });
  const isNothingWiped = plan.steps.length > 0 && plan.steps[0]?.kind !== "disk:wipe";
  const checked = [...plan.findings, ...(isNothingWiped ? [] : lintOwnDataProtected([replacement], input, "new"))];
  const findings = hasErrors(checked) ? checked : [...checked, ...lintDiskNotOwned(replacement, input.owned, "new")];
  if (hasErrors(findings)) return { findings: findings.map(withDiskReplacementHint), steps: [] };
  const [identity, links] = [replacement.identity, listUnsharedLinks(replacement, inventory)];
  const replaced = { array: SYSTEM_ARRAY_NAME, device: request.old, old: identityOf(request.old, oldDisk) };
  return { findings, steps: plan.steps, replaced: { ...replaced, new: identity, newLinks: links } };
}

export const systemDiskReplacementStepPrefix = (id: number): string => `mirror:replace:${id}`;

const isNamed = ({ path, links, identity }: Disk, reference: string): boolean =>
  reference.startsWith("/")
    ? path === reference || links.includes(reference)
    : identity.serial === reference || identity.wwn === reference;

/** Returns the disk's identity. For a missing disk only the given name is known, and its size is 0. */
function identityOf(reference: string, disk: Disk | undefined): DiskIdentity {
  if (disk !== undefined) return disk.identity;
  return { sizeBytes: 0, ...(reference.startsWith("/") ? { byPath: reference } : { serial: reference }) };
}

const ambiguousOldDiskFinding = (reference: string, disks: readonly Disk[]): Finding =>
  errorFinding(
    "disk-ambiguous",
    "old",
    `${reference} matches several disks: ${disks.map(describeDisk).join(", ")}`,
    "specify the disk by its serial, or by its path under /dev/disk/by-path",
  );

const arrayLostFinding = errorFinding(
  "array-lost",
  "array",
  "no disk of the system mirror has a complete copy to rebuild from",
  "reconnect the system disks and reboot the node",
);

/**
 * A request never removes a disk from a healthy mirror, because an operator who then pulls the wrong one would have no
 * working disk left.
 */
function lintOldDisk(
  { mirror, request }: SystemDiskReplaceRequestInput,
  oldDisk: Disk | undefined,
  survivors: readonly MirrorDisk[],
): Finding | undefined {
  const mirrorDisk = mirror.disks.find(({ path }) => path === oldDisk?.path);
  if (oldDisk !== undefined && mirrorDisk === undefined)
    return errorFinding(
      "not-a-member",
      "old",
      `disk ${describeDisk(oldDisk)} is not part of the system mirror`,
      `the mirror's disks are: ${mirror.disks.map(({ path }) => path).join(", ")}; specify a missing disk by its serial`,
    );
  if (mirrorDisk?.isInSync === true && survivors.length === 0)
    return errorFinding(
      "last-copy",
      "old",
      `disk ${oldDisk === undefined ? request.old : describeDisk(oldDisk)} holds the only complete copy of the system`,
      "specify the failed or missing disk instead; the replacement is copied from this one",
    );
  if (isMirrorFullySynced(mirror))
    return errorFinding(
      "still-working",
      "old",
      "both disks of the system mirror are working and in sync",
      "physically remove the disk that you want to replace, then try again; the node keeps running on the other disk",
    );
  return undefined;
}
