/** Inspects this node's arrays and executes the actions that raid/watch.ts plans. */
import type { AppError } from "../lib/core/app-error.ts";
import { isSameDisk } from "../lib/core/disk.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { readRunningArrays } from "./run-steps.ts";
import { runMdadm } from "./mdadm.ts";
import { parseMemberArrayUuid } from "./parse.ts";
import type { DiskIdentitiesByKernelName, RunningArray, ExpectedArray } from "./report.ts";
import { buildArrayReports } from "./report.ts";
import { checkRaidMemberCanRejoin, parseArrayEventCount, parseMemberSuperblockState } from "./rejoin.ts";
import type { RaidMaintenanceAction, RaidArrayObservation, ReconnectedRaidDisk, WatchedArray } from "./watch.ts";

/**
 * Returns a cheap fingerprint of the array state, using two reads and no external program. It changes when a disk
 * appears or disappears, when an array changes state, and with every 5% of sync progress.
 */
export async function readRaidStateFingerprint(host: Host): Promise<string> {
  const mdstat = await host.files.readText("/proc/mdstat");
  const names = await host.files.list("/sys/class/block");
  const normalizedMdstat = (mdstat.ok ? mdstat.value : "")
    .replace(/\s*finish=.*$/gm, "")
    .replace(/^\s*bitmap:.*$/gm, "")
    .replace(/\[[=>.]+\]\s+(\w+)\s*=\s*([\d.]+)%.*$/gm, (_line, action: string, percent: string) => {
      return `${action} ${Math.floor(Number(percent) / 5)}`;
    });
  return `${normalizedMdstat}\n${names.ok ? names.value.join(" ") : ""}`;
}

export async function inspectArrays(
  host: Host,
  wanted: readonly ExpectedArray[],
  identities: DiskIdentitiesByKernelName,
): Promise<RaidArrayObservation> {
  const running = await readRunningArrays(host);
  const reports = buildArrayReports(wanted, running, identities);
  const arrays = wanted.flatMap((array, index): readonly WatchedArray[] => {
    const report = reports[index];
    const found = running.find((each) => each.detail.uuid === array.uuid);
    if (report === undefined) return [];
    const path = found === undefined ? {} : { path: `/dev/${found.mdstat.device}` };
    return [{ ...report, uuid: array.uuid, ...path, isAutoReadOnly: found?.mdstat.isAutoReadOnly === true }];
  });
  const returned: ReconnectedRaidDisk[] = [];
  for (const array of wanted) {
    const found = running.find((each) => each.detail.uuid === array.uuid);
    if (found !== undefined) returned.push(...(await findReturnedDisks(host, array, found, identities)));
  }
  return { arrays, returned };
}

/**
 * Finds recorded disks that have reappeared but are not members of the running array. It filters by identity first, so
 * an unrecorded disk is never opened, even if it is a clone of a member.
 */
async function findReturnedDisks(
  host: Host,
  array: ExpectedArray,
  running: RunningArray,
  identities: DiskIdentitiesByKernelName,
): Promise<readonly ReconnectedRaidDisk[]> {
  const members = new Set(running.mdstat.members.map(({ device }) => device));
  const absent = [...identities].filter(
    ([name, identity]) => !members.has(name) && array.disks?.some((one) => isSameDisk(one, identity)) === true,
  );
  const found: ReconnectedRaidDisk[] = [];
  for (const [name, identity] of absent) {
    const device = `/dev/${name}`;
    const owner = await host.exec({ argv: ["mdadm", "--examine", "--export", device] });
    if (owner.exitCode !== 0 || parseMemberArrayUuid(owner.stdout) !== array.uuid) continue;
    const [examined, detail] = await Promise.all([
      host.exec({ argv: ["mdadm", "--examine", device] }),
      host.exec({ argv: ["mdadm", "--detail", `/dev/${running.mdstat.device}`] }),
    ]);
    const view = parseMemberSuperblockState(examined.stdout);
    const events = parseArrayEventCount(detail.stdout);
    if (view === undefined || events === undefined) continue;
    const sequence = await host.files.readText(`/sys/class/block/${name}/diskseq`);
    const { serial } = identity;
    found.push({
      uuid: array.uuid,
      device,
      ...(serial === undefined ? {} : { serial }),
      sequence: sequence.ok ? sequence.value.trim() : "",
      rejoinVerdict: checkRaidMemberCanRejoin(view, { events, activeRoles: activeRoles(running) }),
    });
  }
  return found;
}

const activeRoles = ({ slots, detached }: RunningArray): readonly number[] =>
  [...(slots ?? [])]
    .filter(([device, { state }]) => state.split(",").includes("in_sync") && !detached.includes(device))
    .map(([, { slot }]) => Number(slot));

export async function executeArrayAction(host: Host, action: RaidMaintenanceAction): Promise<Result<void, AppError>> {
  switch (action.kind) {
    case "drop-detached":
      return runMdadm(host, [action.path, "--fail", "detached", "--remove", "detached"]);
    case "read-write":
      return runMdadm(host, ["--readwrite", action.path]);
    case "re-add": {
      const readded = await runMdadm(host, [action.path, "--re-add", action.device]);
      if (readded.ok) return readded;
      // `--re-add` fails if there is no bitmap, the disk is too old for it, or its slot is taken. Add the disk as new
      // instead, but do not clear its superblock first. A power loss would then leave a blank disk that is never
      // re-added. The superblock also makes mdadm refuse `--add` if the array has failed in the meantime and this disk
      // is needed to recover it.
      return runMdadm(host, [action.path, "--add", action.device]);
    }
    default: {
      const never: never = action;
      return never;
    }
  }
}
