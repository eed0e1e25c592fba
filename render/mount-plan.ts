import type { Role } from "../config/document.ts";
import type { DiskMountStep, DiskUnmountStep } from "../disks/model.ts";
import { compareMountDepth, overlapsK0sDirectory } from "../disks/mount.ts";
import type { Disk, DiskInventory } from "../lib/core/disk.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { escapeSystemdPath } from "../lib/core/unit-escape.ts";
import type { UnitFileEntry } from "../lib/core/unit-file.ts";
import { renderUnitFile } from "../lib/core/unit-file.ts";

export interface MountPlanInput {
  readonly id: string;
  readonly name: string;
  readonly point: string;
  readonly uuid: string;
  readonly filesystem: "ext4" | "xfs";
  readonly role: Role | undefined;
  /** The systemd unit that opens the LUKS volume under this filesystem. */
  readonly volumeUnit?: string;
}

export const systemdUnitDirectory = "/etc/systemd/system";
const GENERATED_HEADER = "Written by corium from the node's document.";
/** The services that may get a drop-in that orders them after a mount. */
const dependentServices = ["k0scontroller.service", "k0sworker.service", "corium-pods.service"] as const;

/**
 * Plans a mount unit that finds its filesystem by UUID. With `nofail` the node boots and serves its API without the
 * data disk; only k0s waits for it, where necessary.
 */
export function planMountStep(spec: MountPlanInput): DiskMountStep {
  const { name, point, uuid, filesystem } = spec;
  const unit = `${escapeSystemdPath(point)}.mount`;
  const device = `/dev/disk/by-uuid/${uuid}`;
  const fsck = `systemd-fsck@${escapeSystemdPath(device)}.service`;
  // Unlike fstab entries, native mount units get no automatic filesystem check. XFS has none to run.
  const dependencies: UnitFileEntry[] =
    filesystem === "ext4"
      ? [
          ["Requires", fsck],
          ["After", fsck],
        ]
      : [];
  // With these dependencies the mount does not wait for a locked volume, and the volume is closed only after the
  // unmount.
  if (spec.volumeUnit !== undefined) dependencies.push(["Requires", spec.volumeUnit], ["After", spec.volumeUnit]);
  const files: RenderedFile[] = [
    {
      path: `${systemdUnitDirectory}/${unit}`,
      mode: 0o644,
      content: renderUnitFile(GENERATED_HEADER, [
        ["Unit", [["Description", `Storage ${name}`], ...dependencies]],
        [
          "Mount",
          [
            ["What", device],
            ["Where", escapeSpecifiers(point)],
            ["Type", filesystem],
            ["Options", "nofail"],
          ],
        ],
        ["Install", [["WantedBy", "local-fs.target"]]],
      ]),
    },
  ];
  const isNeededByK0s = overlapsK0sDirectory(point);
  if (isNeededByK0s) {
    const service = spec.role === "worker" ? "k0sworker.service" : "k0scontroller.service";
    files.push({
      path: `${systemdUnitDirectory}/${service}.d/50-corium-${escapeSystemdPath(point)}.conf`,
      mode: 0o644,
      content: renderUnitFile("Written by corium: k0s must not write beneath this mount.", [
        ["Unit", [["RequiresMountsFor", quoteWord(escapeSpecifiers(point))]]],
      ]),
    });
  }
  if (spec.volumeUnit !== undefined) {
    files.push({
      path: `${systemdUnitDirectory}/corium-pods.service.d/50-corium-${escapeSystemdPath(point)}.conf`,
      mode: 0o644,
      content: renderUnitFile("Written by corium: at power-off pods end before this is unmounted and closed.", [
        ["Unit", [["After", unit]]],
      ]),
    });
  }
  return {
    kind: "disk:mount",
    id: spec.id,
    title: `mount ${name} at ${point}`,
    point,
    uuid,
    filesystem,
    unit,
    files,
    wantsLink: wantsLink(unit),
    isPointImmutable: !isNeededByK0s,
  };
}

const wantsLink = (unit: string): string => `${systemdUnitDirectory}/local-fs.target.wants/${unit}`;

/** A mount unit that one of this node's documents created. */
export interface InstalledMountUnit {
  readonly unit: string;
  readonly point: string;
  /** The UUID of the filesystem. */
  readonly uuid: string;
  readonly filesystem: "ext4" | "xfs";
}

/** Parses a mount unit that Corium wrote. Returns undefined for any other unit. */
export function parseInstalledMountUnit(unit: string, text: string): InstalledMountUnit | undefined {
  const point = /^Where=(\/.*)$/m.exec(text)?.[1]?.replace(/%%/g, "%");
  const uuid = /^What=\/dev\/disk\/by-uuid\/(.+)$/m.exec(text)?.[1];
  if (!text.startsWith(`# ${GENERATED_HEADER}\n`) || point === undefined || uuid === undefined) return undefined;
  return { unit, point, uuid, filesystem: /^Type=xfs$/m.test(text) ? "xfs" : "ext4" };
}

/**
 * Finds mount units from an earlier document that the current one does not have, or has with a different filesystem.
 */
export const findStaleMounts = (
  written: readonly InstalledMountUnit[],
  mounts: readonly Pick<DiskMountStep, "unit" | "uuid">[],
): readonly InstalledMountUnit[] =>
  written.filter(({ unit, uuid }) => !mounts.some((each) => each.unit === unit && each.uuid === uuid));

/** Plans the steps that remove these mounts, innermost first. */
export const planUnmountSteps = (stale: readonly InstalledMountUnit[]): readonly DiskUnmountStep[] =>
  stale
    .toSorted((a, b) => compareMountDepth(b.point, a.point))
    .map(({ unit, point, uuid }) => ({
      kind: "disk:unmount",
      id: `unmount:${unit.replace(/\.mount$/, "")}`,
      title: `unmount ${point}, which an earlier document mounted`,
      point,
      uuid,
      unit,
      files: [
        wantsLink(unit),
        ...dependentServices.map(
          (service) => `${systemdUnitDirectory}/${service}.d/50-corium-${escapeSystemdPath(point)}.conf`,
        ),
      ],
      unitPath: `${systemdUnitDirectory}/${unit}`,
    }));

/**
 * Refuses to drop a mount that k0s already has data on, because k0s would create a new cluster on whatever is at that
 * path instead.
 */
export const lintStaleK0sMounts = (stale: readonly InstalledMountUnit[], hasK0sRecord: boolean): readonly Finding[] =>
  stale
    .filter(({ point }) => hasK0sRecord && overlapsK0sDirectory(point))
    .map(({ point }) => ({
      severity: "error",
      code: "k0s-mount",
      path: "",
      message: `k0s was started with a filesystem at ${point}, but the document no longer mounts that filesystem there`,
      hint: "add that mount back to the document, or reset this node",
    }));

/**
 * Returns the inventory as it will be once these mounts are gone, with the disks that only they kept busy marked as
 * free.
 */
export function inventoryAfterUnmounting(
  inventory: DiskInventory,
  stale: readonly InstalledMountUnit[],
): DiskInventory {
  const points = new Set(stale.map(({ point }) => point));
  if (points.size === 0) return inventory;
  const releaseDisk = (disk: Disk): Disk => {
    const users = disk.users.filter(({ kind, name }) => kind !== "mount" || !points.has(name));
    if (users.length === disk.users.length) return disk;
    const isHolder = (kind: string): boolean => kind === "md" || kind === "dm";
    if (users.some(({ kind, isBusy }) => isBusy && !isHolder(kind))) return { ...disk, users };
    return { ...disk, users: users.map((user) => (isHolder(user.kind) ? { ...user, isBusy: false } : user)) };
  };
  return { ...inventory, disks: inventory.disks.map(releaseDisk) };
}

/**
 * Quotes a path for a unit setting that takes a list, where `/srv/my data` would be two paths (systemd.syntax(7),
 * quoting).
 */
const quoteWord = (text: string): string => (/[\s"']/.test(text) ? `"${text.replace(/["\\]/g, "\\$&")}"` : text);

/** `%` starts a specifier in every unit setting. */
const escapeSpecifiers = (text: string): string => text.replace(/%/g, "%%");
