/**
 * Finds this node's stopped RAID 5 and 6 arrays and uses their members' superblocks to determine whether they can be
 * started.
 */
import type { NodeAnswer } from "../../api/wire.ts";
import type { DiskIdentity } from "../../lib/core/disk.ts";
import { sameDisk } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import { examineMembers } from "../../raid/run-steps.ts";
import type { ArrayReport, Identities, WantedArray } from "../../raid/report.ts";
import type { StartPlan } from "../../raid/start.ts";
import { planStart } from "../../raid/start.ts";
import type { State } from "../../state/open.ts";
import type { OwnedStorage } from "../../lib/core/disk.ts";

export const ARRAYS_UNIT = "corium-arrays.service";

export interface StoppedArray extends WantedArray {
  readonly plan: StartPlan;
  /** The recorded member disks on which no superblock of the array was found. */
  readonly absent: readonly string[];
}

interface Machine {
  readonly host: Host;
  readonly state: Pick<State, "replacements">;
}

export const isStopped = ({ state }: Pick<ArrayReport, "state">): boolean =>
  state === "missing" || state === "inactive";

/** Returns true while the boot process is still waiting for members or starting arrays. */
export async function isAssembling(host: Host): Promise<boolean> {
  const unit = await host.systemd.status(ARRAYS_UNIT);
  return unit.ok && unit.value.activeState === "activating";
}

const formatDiskLabel = ({ serial, wwn, byPath }: DiskIdentity): string =>
  serial === undefined ? (wwn ?? byPath ?? "a disk") : `serial ${serial}`;

/**
 * Reads the superblocks of a stopped array and plans its start. Only recorded members and a replacement disk in
 * progress are opened, so a clone of a member is never used.
 */
export async function examineStopped(
  { host, state }: Machine,
  array: WantedArray,
  identities: Identities,
): Promise<StoppedArray | undefined> {
  const replacement = state.replacements.open();
  const disks = [...(array.disks ?? []), ...(replacement?.array === array.name ? [replacement.new] : [])];
  const present = [...identities].flatMap(([name, identity]) => {
    const disk = disks.find((one) => sameDisk(one, identity));
    return disk === undefined ? [] : [{ device: `/dev/${name}`, label: formatDiskLabel(disk) }];
  });
  const members = await examineMembers(host, array.uuid, present);
  const plan = planStart(members);
  const absent = disks.map(formatDiskLabel).filter((label) => !members.some((each) => each.label === label));
  return plan === undefined ? undefined : { ...array, plan, absent };
}

/**
 * Returns the array's report. If an operator can start the stopped array, the report also says how, and lists the
 * members according to their superblocks.
 */
export async function withAwaitedStart(
  machine: Machine,
  report: ArrayReport,
  array: WantedArray | undefined,
  identities: Identities,
): Promise<NodeAnswer["storage"]["arrays"][number]> {
  if (array === undefined || !isStopped(report) || (await isAssembling(machine.host))) return report;
  const plan = (await examineStopped(machine, array, identities))?.plan;
  if (plan === undefined || plan.start === "impossible") return report;
  const present = [...plan.used, ...plan.stale].map((member) => {
    const { device, isSpare } = member;
    const serial = identities.get(device.replace("/dev/", ""))?.serial;
    const role = plan.current.includes(member) ? "active" : isSpare ? "spare" : "rebuilding";
    const state = plan.stale.includes(member) ? "failed" : role;
    return { device, ...(serial === undefined ? {} : { serial }), state } as const;
  });
  const missing = report.members.filter(({ serial }) => !present.some((each) => each.serial === serial));
  return {
    ...report,
    state: "inactive",
    active: plan.current.length,
    expected: plan.expected,
    members: [...present, ...missing],
    awaitsStart: plan.start,
  };
}

/** For this long after boot, corium-arrays.service may still be waiting for an array to appear. */
const BOOT_ASSEMBLY_WINDOW_MS = 150_000;

export const wantedArray = ({ name, uuid, disks }: OwnedStorage): WantedArray => ({ name, uuid, disks });

/** Returns true once the boot process has started all the arrays that it could. */
export async function isStarted(host: Host): Promise<boolean> {
  const unit = await host.systemd.status(ARRAYS_UNIT);
  if (host.clock.monotonicMs() > BOOT_ASSEMBLY_WINDOW_MS) return !unit.ok || unit.value.activeState !== "activating";
  return unit.ok && (unit.value.activeState === "active" || unit.value.activeState === "failed");
}
