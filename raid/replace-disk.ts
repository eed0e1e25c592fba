/** Executes the steps that replace one disk in an array. The array stays mounted throughout. */
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../lib/core/step.ts";
import { pollUntil } from "../lib/wait/poll.ts";
import { readRunningArrays } from "./run-steps.ts";
import type { RaidAddStep, RaidRebuildStep, RaidReplaceStep, RaidZeroSuperblockStep } from "./model.ts";
import { countArrayMembers, runMdadm } from "./mdadm.ts";
import type { RunningArray } from "./report.ts";
import { isArrayWorking } from "./report.ts";
import { stopRaidScrub } from "./scrub/control.ts";

const POLL_MS = 2_000;
const RETIRE_ATTEMPTS = 10;

export const raidReplaceExecutors: StepExecutorsByKind<RaidReplaceStep> = {
  "raid:add": {
    argv: (step) => [["mdadm", `/dev/md/${step.name}`, "--add", step.member.path]],
    check: (step, { host }) => checkAdded(step, host),
    run: (step, { host }) => add(step, host),
  },
  "raid:rebuild": {
    argv: ({ name, leaving, member }) =>
      leaving === undefined ? [] : [["mdadm", `/dev/md/${name}`, "--replace", leaving.path, "--with", member.path]],
    check: (step, { host }) => checkRebuilt(step, host),
    run: (step, context) => rebuild(step, context),
  },
  "raid:retire": {
    argv: (step) => [["mdadm", "--zero-superblock", step.member.path]],
    check: (step, { host }) => checkRetired(step, host),
    run: (step, { host }) => retire(step, host),
  },
};

async function findWorkingArray(host: Host, step: RaidReplaceStep): Promise<Result<RunningArray, AppError>> {
  const found = (await readRunningArrays(host)).find((each) => each.detail.uuid === step.uuid && isArrayWorking(each));
  return found === undefined ? fail("array-gone", `array ${step.name} is no longer running`) : ok(found);
}

type Membership = "absent" | "failed" | "spare" | "rebuilding" | "active";

function getMembership({ mdstat, slots, detached }: RunningArray, path: string): Membership {
  const name = path.replace("/dev/", "");
  const member = mdstat.members.find(({ device }) => device === name);
  if (member === undefined) return "absent";
  const sysfsState = slots?.get(name);
  const flags = sysfsState?.state.split(",") ?? [];
  if (member.isFailed || flags.includes("faulty") || detached.includes(name)) return "failed";
  if (flags.includes("in_sync")) return "active";
  return sysfsState === undefined || sysfsState.slot === "none" ? "spare" : "rebuilding";
}

async function checkAdded(step: RaidAddStep, host: Host): Promise<Result<StepState, AppError>> {
  const array = await findWorkingArray(host, step);
  if (!array.ok) return array;
  const state = getMembership(array.value, step.member.path);
  return ok(state === "absent" || state === "failed" ? "todo" : "done");
}

async function add(step: RaidAddStep, host: Host): Promise<Result<void, AppError>> {
  const array = await findWorkingArray(host, step);
  if (!array.ok) return array;
  const path = `/dev/${array.value.mdstat.device}`;
  const { member } = step;
  // Remove detached and failed members to free their slots. There may be none, so errors are ignored.
  for (const selector of ["detached", "failed"])
    await runMdadm(host, [path, ...(selector === "detached" ? ["--fail", selector] : []), "--remove", selector]);
  if (array.value.mdstat.isAutoReadOnly) {
    const writable = await runMdadm(host, ["--readwrite", path]);
    if (!writable.ok) return writable;
  }
  // If power was lost after the superblock was written, mdadm would treat the disk as a former member that it cannot
  // re-add.
  const superblocks = await countArrayMembers(host, step.uuid, [member.path]);
  if (!superblocks.ok) return superblocks;
  if (superblocks.value > 0) {
    const cleared = await runMdadm(host, ["--zero-superblock", member.path]);
    if (!cleared.ok) return cleared;
  }
  return runMdadm(host, [path, "--add", member.path]);
}

async function checkRebuilt(step: RaidRebuildStep, host: Host): Promise<Result<StepState, AppError>> {
  const array = await findWorkingArray(host, step);
  if (!array.ok) return array;
  return ok(isRebuilt(step, array.value) ? "done" : "todo");
}

function isRebuilt({ member, leaving }: RaidRebuildStep, array: RunningArray): boolean {
  const state = getMembership(array, member.path);
  const isGone = leaving === undefined || getMembership(array, leaving.path) === "absent";
  const { expected, active } = array.mdstat;
  // The new disk stays a spare if no member is missing.
  const isIdleSpare =
    state === "spare" && expected !== undefined && expected === active && array.mdstat.action === undefined;
  return isGone && (state === "active" || isIdleSpare);
}

async function rebuild(step: RaidRebuildStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  const { name, member, leaving } = step;
  for (;;) {
    const array = await findWorkingArray(host, step);
    if (!array.ok) return array;
    const path = `/dev/${array.value.mdstat.device}`;
    const now = getMembership(array.value, member.path);
    if (now === "absent" || now === "failed") {
      const hint = "the array is either unchanged or degraded; check `cctl status`, then retry with another disk";
      return fail(
        "member-failed",
        `the replacement disk ${member.path} for array ${name} ${now === "failed" ? "has failed" : "is no longer in the array"}`,
        { hint },
      );
    }
    // Stop a running check. md gives the new disk no slot during one, and its progress would be reported as rebuild
    // progress.
    if (array.value.mdstat.action === "check") {
      const stopped = await stopRaidScrub(host, array.value.mdstat.device);
      if (!stopped.ok) return stopped;
      await host.clock.sleep(POLL_MS);
      continue;
    }
    if (leaving !== undefined) {
      const stands = getMembership(array.value, leaving.path);
      const settled = await advanceReplacement(host, path, { member, leaving, now, stands });
      if (!settled.ok) return settled;
    }
    if (isRebuilt(step, array.value)) return ok(undefined);
    const percent = array.value.mdstat.progressPercent;
    report(`array ${name} is being rebuilt${percent === undefined ? "" : `: ${Math.floor(percent)} %`}`);
    await host.clock.sleep(POLL_MS);
  }
}

/**
 * Starts the replacement, or removes the old disk once it is no longer needed. The old disk stays active until the new
 * one is in sync, so redundancy is never reduced.
 */
async function advanceReplacement(
  host: Host,
  path: string,
  options: {
    readonly member: { readonly path: string };
    readonly leaving: { readonly path: string };
    readonly now: Membership;
    readonly stands: Membership;
  },
): Promise<Result<void, AppError>> {
  const { member, leaving, now, stands } = options;
  if (stands === "active" && now === "spare")
    return runMdadm(host, [path, "--replace", leaving.path, "--with", member.path]);
  if (stands === "failed" || stands === "spare") return runMdadm(host, [path, "--remove", leaving.path]);
  return ok(undefined);
}

/**
 * Clears the old disk's superblock. It retries because udev probes a disk that has just left an array, and mdadm needs
 * exclusive access.
 */
async function retire(step: RaidZeroSuperblockStep, host: Host): Promise<Result<void, AppError>> {
  const clear = () => runMdadm(host, ["--zero-superblock", step.member.path]);
  return pollUntil(host.clock, { maxAttempts: RETIRE_ATTEMPTS, intervalMs: POLL_MS }, clear, (cleared) => cleared.ok);
}

async function checkRetired(step: RaidZeroSuperblockStep, host: Host): Promise<Result<StepState, AppError>> {
  const superblocks = await countArrayMembers(host, step.uuid, [step.member.path]);
  return superblocks.ok ? ok(superblocks.value > 0 ? "todo" : "done") : superblocks;
}
