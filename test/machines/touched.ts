/**
 * The disks that a step touches, found by following every device in its commands and fields down to the physical disks.
 */
import type { Disk, DiskIdentity, DiskInventory } from "../../lib/core/disk.ts";
import type { StepBase } from "../../lib/core/step.ts";

export interface DisksTouchedByStep {
  readonly step: StepBase;
  /** The paths of the disks that the step touches. */
  readonly disks: ReadonlySet<string>;
  /** The paths of the disks that the step declares it destroys. */
  readonly destroys: ReadonlySet<string>;
  /** Messages about devices that lead to no disk and identities that match no disk. A correct step has none. */
  readonly strays: readonly string[];
}

/** The fields in which steps name devices. */
interface StepDeviceFields {
  readonly uuid?: string;
  readonly name?: string;
  readonly device?: { readonly path: string; readonly identity?: DiskIdentity };
  readonly members?: readonly { readonly path: string; readonly identity: DiskIdentity }[];
  readonly spares?: readonly { readonly path: string; readonly identity: DiskIdentity }[];
  readonly layout?: { readonly partitions: readonly { readonly partUuid: string }[] };
  /** The arrays of a mirrored system, whose members are given by PARTUUID. */
  readonly arrays?: readonly { readonly name: string; readonly uuid: string; readonly members: readonly string[] }[];
  readonly disks?: readonly { readonly device: { readonly path: string; readonly identity?: DiskIdentity } }[];
}

const normalizeUuid = (uuid: string): string => uuid.toLowerCase().replace(/[^0-9a-f]/g, "");
const isDevice = (text: string): boolean => text.startsWith("/dev/") && !/^\/dev\/(null|zero)$/.test(text);

/** Lists every device that a step names in any field. `destroys` is left out, because it is compared with this list. */
function devicesIn(value: unknown, key = ""): readonly string[] {
  if (key === "destroys" || key === "identity" || key === "title") return [];
  if (typeof value === "string") return isDevice(value) ? [value] : [];
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([name, each]) => devicesIn(each, name));
}

export function findDisksTouchedBySteps(
  steps: readonly StepBase[],
  argvOf: (step: StepBase) => readonly (readonly string[])[],
  inventory: DiskInventory,
): readonly DisksTouchedByStep[] {
  const deviceFieldsOf = (step: StepBase): StepDeviceFields => step as StepDeviceFields;
  const diskAt = (path: string): Disk | undefined =>
    inventory.disks.find(
      (disk) => disk.path === path || disk.links.includes(path) || disk.partitions.some((part) => part.path === path),
    );

  /** Returns every disk under a device, or undefined if the device is unknown. */
  function disksUnder(path: string, depth = 0): readonly string[] | undefined {
    if (depth > 8) return undefined;
    const disk = diskAt(path);
    if (disk !== undefined) return [disk.path];
    const via = (devices: readonly (string | undefined)[]): readonly string[] | undefined => {
      const found = devices.map((each) => (each === undefined ? undefined : disksUnder(each, depth + 1)));
      return found.length === 0 || found.includes(undefined) ? undefined : found.flatMap((each) => each ?? []);
    };
    const array = /^\/dev\/disk\/by-id\/md-uuid-(.*)$/.exec(path)?.[1];
    const name = /^\/dev\/md\/([^/]+)$/.exec(path)?.[1];
    const volume = /^\/dev\/mapper\/corium-luks-([^/]+)$/.exec(path)?.[1];
    const partition = /^\/dev\/disk\/by-partuuid\/(.*)$/.exec(path)?.[1];
    for (const step of steps.map(deviceFieldsOf)) {
      const devices = [...(step.members ?? []), ...(step.spares ?? [])].map((each) => each.path);
      if (
        array !== undefined &&
        step.uuid !== undefined &&
        normalizeUuid(step.uuid) === normalizeUuid(array) &&
        devices.length > 0
      )
        return via(devices);
      if (name !== undefined && step.name === name && devices.length > 0) return via(devices);
      if (volume !== undefined && step.name === volume && step.device !== undefined) return via([step.device.path]);
      if (partition !== undefined && step.layout?.partitions.some((each) => each.partUuid === partition) === true)
        return via([step.device?.path]);
      const plannedArray = step.arrays?.find(
        (each) => each.name === name || normalizeUuid(each.uuid) === normalizeUuid(array ?? "-"),
      );
      if (plannedArray !== undefined)
        return via(plannedArray.members.map((member) => `/dev/disk/by-partuuid/${member}`));
    }
    const found = inventory.arrays.find(
      (each) => array !== undefined && normalizeUuid(each.uuid) === normalizeUuid(array),
    );
    return found === undefined ? undefined : via(found.memberPaths);
  }

  const pathOfIdentity = (identity: DiskIdentity): string | undefined =>
    inventory.disks.find((disk) => JSON.stringify(disk.identity) === JSON.stringify(identity))?.path;

  return steps.map((step) => {
    const { device, members = [], spares = [], disks: diskEntries = [] } = deviceFieldsOf(step);
    const strays: string[] = [];
    const disks = new Set<string>();
    const destroys = new Set<string>();
    const tokens = argvOf(step).flatMap((argv) => argv.map((token) => token.replace(/^(of|if)=/, "")));
    const devices = [device, ...members, ...spares, ...diskEntries.map((each) => each.device)].filter(
      (each) => each !== undefined,
    );
    for (const path of new Set([...tokens.filter(isDevice), ...devicesIn(step)])) {
      const found = disksUnder(path);
      if (found === undefined) strays.push(`${step.id} works on ${path}, which leads to no disk`);
      for (const disk of found ?? []) disks.add(disk);
    }
    for (const each of devices) {
      if (each.identity !== undefined && pathOfIdentity(each.identity) !== diskAt(each.path)?.path)
        strays.push(`${step.id} expects ${JSON.stringify(each.identity)} at ${each.path}, where another disk is`);
    }
    for (const identity of step.destroys ?? []) {
      const path = pathOfIdentity(identity);
      if (path === undefined) strays.push(`${step.id} destroys ${JSON.stringify(identity)}, which no disk is`);
      else destroys.add(path);
    }
    return { step, disks, destroys, strays };
  });
}
