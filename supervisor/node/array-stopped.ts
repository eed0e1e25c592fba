/** RAID 5 and 6 arrays of this node that do not run, and what their members say about starting them. */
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
  /** Recorded disks on which no superblock of the array was read. */
  readonly absent: readonly string[];
}

interface Machine {
  readonly host: Host;
  readonly state: Pick<State, "replacements">;
}

export const isStopped = ({ state }: Pick<ArrayReport, "state">): boolean =>
  state === "missing" || state === "inactive";

/** The boot is still waiting for members, or starting arrays. */
export async function isAssembling(host: Host): Promise<boolean> {
  const unit = await host.systemd.status(ARRAYS_UNIT);
  return unit.ok && unit.value.activeState === "activating";
}

const labelOf = ({ serial, wwn, byPath }: DiskIdentity): string =>
  serial === undefined ? (wwn ?? byPath ?? "a disk") : `serial ${serial}`;

/** Only recorded disks are opened, and the one that is taking a member's place: never a clone of a member. */
export async function examineStopped(
  { host, state }: Machine,
  array: WantedArray,
  identities: Identities,
): Promise<StoppedArray | undefined> {
  const replacement = state.replacements.open();
  const disks = [...(array.disks ?? []), ...(replacement?.array === array.name ? [replacement.new] : [])];
  const here = [...identities].flatMap(([name, identity]) => {
    const disk = disks.find((one) => sameDisk(one, identity));
    return disk === undefined ? [] : [{ device: `/dev/${name}`, label: labelOf(disk) }];
  });
  const members = await examineMembers(host, array.uuid, here);
  const plan = planStart(members);
  const absent = disks.map(labelOf).filter((label) => !members.some((each) => each.label === label));
  return plan === undefined ? undefined : { ...array, plan, absent };
}

/** The report of an array; where a person can start it, with that and with its members as their superblocks have them. */
export async function withAwaitedStart(
  machine: Machine,
  report: ArrayReport,
  array: WantedArray | undefined,
  identities: Identities,
): Promise<NodeAnswer["storage"]["arrays"][number]> {
  if (array === undefined || !isStopped(report) || (await isAssembling(machine.host))) return report;
  const plan = (await examineStopped(machine, array, identities))?.plan;
  if (plan === undefined || plan.start === "impossible") return report;
  const here = [...plan.used, ...plan.stale].map((member) => {
    const { device, isSpare } = member;
    const serial = identities.get(device.replace("/dev/", ""))?.serial;
    const use = plan.current.includes(member) ? "active" : isSpare ? "spare" : "rebuilding";
    const state = plan.stale.includes(member) ? "failed" : use;
    return { device, ...(serial === undefined ? {} : { serial }), state } as const;
  });
  const missing = report.members.filter(({ serial }) => !here.some((each) => each.serial === serial));
  return {
    ...report,
    state: "inactive",
    active: plan.current.length,
    expected: plan.expected,
    members: [...here, ...missing],
    awaitsStart: plan.start,
  };
}

/** For so long after a boot an array that is not there yet may still be waited for (corium-arrays.service). */
const BOOT_MS = 150_000;

export const wantedArray = ({ name, uuid, disks }: OwnedStorage): WantedArray => ({ name, uuid, disks });

/** The boot has started the arrays that it could. */
export async function isStarted(host: Host): Promise<boolean> {
  const unit = await host.systemd.status(ARRAYS_UNIT);
  if (host.clock.monotonicMs() > BOOT_MS) return !unit.ok || unit.value.activeState !== "activating";
  return unit.ok && (unit.value.activeState === "active" || unit.value.activeState === "failed");
}
