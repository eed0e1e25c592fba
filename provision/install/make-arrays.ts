/**
 * Creates the RAID arrays of a mirrored system. Their UUIDs are known in advance, so members left by a power loss can
 * be recognised.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import type { ArraysStep, SystemArray } from "./model.ts";
import { arrayPath } from "../../raid/argv.ts";
import { parseDetailExport, parseExamineUuid } from "../../raid/parse.ts";
import { ok } from "../../lib/core/result.ts";
import { partitionPath, settle } from "./block-tools.ts";

export const arraysExecutor: StepExecutor<ArraysStep> = {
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
  ...members.map(partitionPath),
];

export const assembleArgv = ({ name, uuid, members }: SystemArray): readonly string[] => [
  "mdadm",
  "--assemble",
  `/dev/md/${name}`,
  "--config=none",
  `--uuid=${uuid}`,
  ...members.map(partitionPath),
];

/**
 * Returns true only if the array runs with all its members, because an installation never starts on a degraded mirror.
 */
async function isRunning(host: Host, { uuid, members }: SystemArray): Promise<boolean> {
  const detail = await host.exec({ argv: ["mdadm", "--detail", "--export", arrayPath(uuid)], timeoutMs: minuteMs });
  if (detail.exitCode !== 0) return false;
  const found = parseDetailExport(detail.stdout);
  return found.uuid === uuid && found.members.length === members.length;
}

async function isMember(host: Host, partUuid: string, uuid: string): Promise<boolean> {
  const argv = ["mdadm", "--examine", "--export", partitionPath(partUuid)];
  const examined = await host.exec({ argv, timeoutMs: minuteMs });
  return examined.exitCode === 0 && parseExamineUuid(examined.stdout) === uuid;
}

async function createArrays({ arrays }: ArraysStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  for (const array of arrays) {
    if (await isRunning(host, array)) continue;
    report(`making array ${array.name}`);
    const members = await Promise.all(array.members.map((member) => isMember(host, member, array.uuid)));
    const path = `/dev/md/${array.name}`;
    const commands = members.every(Boolean) ? [assembleArgv(array)] : createArrayCommands(array);
    for (const argv of commands) {
      const result = await tool(host, argv, { timeoutMs: 5 * minuteMs });
      if (!result.ok) return result;
    }
    const settled = await settle(host, path);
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
    `of=${partitionPath(member)}`,
    "bs=1M",
    "count=1",
    "conv=notrunc,fsync",
    "status=none",
  ]),
  createArgv(array),
];
