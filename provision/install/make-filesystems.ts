/** Creates the filesystems on the state and data partitions. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import type { StateFilesystem, StateStep } from "./model.ts";
import { ok } from "../../lib/core/result.ts";

export const stateExecutor: StepExecutor<StateStep> = {
  argv: ({ filesystems }) => filesystems.map(mkfsArgv),
  check: checkFilesystems,
  run: createFilesystems,
};

const mkfsArgv = ({ path, uuid }: StateFilesystem): readonly string[] => ["mkfs.ext4", "-q", "-F", "-U", uuid, path];

/** The label is set last, so a filesystem that has it is known to be complete. */
async function hasFilesystem(host: Host, { path, uuid, label }: StateFilesystem): Promise<boolean> {
  const probe = await host.exec({ argv: ["blkid", "-p", "-o", "export", path], timeoutMs: minuteMs });
  const lines = probe.stdout.split("\n");
  return [`UUID=${uuid}`, `LABEL=${label}`, "TYPE=ext4"].every((line) => lines.includes(line));
}

async function checkFilesystems(
  { filesystems }: StateStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const filesystem of filesystems) {
    if (!(await hasFilesystem(host, filesystem))) return ok("todo");
  }
  return ok("done");
}

async function createFilesystems({ filesystems }: StateStep, { host }: StepContext): Promise<Result<void, AppError>> {
  for (const filesystem of filesystems) {
    if (await hasFilesystem(host, filesystem)) continue;
    const { path, label } = filesystem;
    for (const argv of [mkfsArgv(filesystem), ["e2label", path, label], ["blockdev", "--flushbufs", path]]) {
      const result = await tool(host, argv, { timeoutMs: 30 * minuteMs });
      if (!result.ok) return result;
    }
  }
  return ok(undefined);
}
