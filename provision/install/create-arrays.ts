/**
 * Creates the RAID arrays of a mirrored system. Their UUIDs are known in advance, so members left by a power loss can
 * be recognised.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { InstallerCreateArraysStep, SystemArray } from "./model.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import { parseMdadmDetailExport, parseMemberArrayUuid } from "../../raid/parse.ts";
import { ok } from "../../lib/core/result.ts";
import { partitionPathByUuid, settleStartedArray } from "./block-tools.ts";

export const systemArraysExecutor: StepExecutor<InstallerCreateArraysStep> = {
  argv: ({ arrays }) => arrays.flatMap((array) => createArrayCommands(array)),
  check: async ({ arrays }, { host }) => {
    for (const array of arrays) if (!(await isRunning(host, array))) return ok<StepState>("todo");
    return ok<StepState>("done");
  },
  run: createArrays,
};

/**
 * Metadata 1.0 is stored at the end of the member, so firmware, GRUB and Corium find the filesystem where a plain
 * partition has it. `--assume-clean` is safe because everything that is ever read was written through the array to both
 * disks. Syncing terabytes of unused space would leave the second disk unable to take over for hours
 * (docs/adr/0203-mirrored-system.md).
 */
const createArgv = ({ name, uuid, members }: SystemArray): readonly string[] => [
  "mdadm",
  "--create",
  `/dev/md/${name}`,
  "--metadata=1.0",
  "--homehost=any",
  `--name=${name}`,
  `--uuid=${uuid}`,
  "--level=1",
  `--raid-devices=${members.length}`,
  "--bitmap=internal",
  "--assume-clean",
  "--run",
  ...members.map(partitionPathByUuid),
];

export const assembleSystemArrayArgv = ({ name, uuid, members }: SystemArray): readonly string[] => [
  "mdadm",
  "--assemble",
  `/dev/md/${name}`,
  "--config=none",
  `--uuid=${uuid}`,
  ...members.map(partitionPathByUuid),
];

/**
 * Returns true only if the array runs with all its members, because an installation never starts on a degraded mirror.
 */
async function isRunning(host: Host, { uuid, members }: SystemArray): Promise<boolean> {
  const detail = await host.exec({
    argv: ["mdadm", "--detail", "--export", arrayDevicePath(uuid)],
    timeoutMs: ONE_MINUTE_MS,
  });
  if (detail.exitCode !== 0) return false;
  const found = parseMdadmDetailExport(detail.stdout);
  return found.uuid === uuid && found.members.length === members.length;
}

async function isMember(host: Host, partUuid: string, uuid: string): Promise<boolean> {
  const argv = ["mdadm", "--examine", "--export", partitionPathByUuid(partUuid)];
  const examined = await host.exec({ argv, timeoutMs: ONE_MINUTE_MS });
  return examined.exitCode === 0 && parseMemberArrayUuid(examined.stdout) === uuid;
}

async function createArrays(
  { arrays }: InstallerCreateArraysStep,
  { host, report }: StepContext,
): Promise<Result<void, AppError>> {
  for (const array of arrays) {
    if (await isRunning(host, array)) continue;
    report(`creating array ${array.name}`);
    const members = await Promise.all(array.members.map((member) => isMember(host, member, array.uuid)));
    const commands = members.every(Boolean) ? [assembleSystemArrayArgv(array)] : createArrayCommands(array);
    for (const argv of commands) {
      const result = await runOrFail(host, argv, { timeoutMs: 5 * ONE_MINUTE_MS });
      if (!result.ok) return result;
    }
    const settled = await settleStartedArray(host, array.name);
    if (!settled.ok) return settled;
  }
  return ok(undefined);
}

/**
 * Zeroes the start of each member before creating the array. Otherwise data that an earlier attempt left on one disk
 * could pass for the contents of both, and a later step would consider itself done.
 */
const createArrayCommands = (array: SystemArray): readonly (readonly string[])[] => [
  ...array.members.map((member) => [
    "dd",
    "if=/dev/zero",
    `of=${partitionPathByUuid(member)}`,
    "bs=1M",
    "count=1",
    "conv=notrunc,fsync",
    "status=none",
  ]),
  createArgv(array),
];
