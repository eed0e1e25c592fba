/** Flushes and unmounts the pods' volumes, which the kubelet does only for a pod that was deleted. */
import type { Host } from "../../lib/core/ports.ts";
import { describeK0sFailure } from "../service/control.ts";
import { UNMOUNT_LIMIT_SECONDS } from "./model.ts";
import type { VolumeMount } from "./mounts.ts";

/** Returns a message for each failure. Volumes are handled in parallel, so one without a server delays no other. */
export async function flushAndUnmountVolumes(
  { exec, clock }: Pick<Host, "exec" | "clock">,
  mounts: readonly VolumeMount[],
): Promise<readonly string[]> {
  const deadlineMs = clock.monotonicMs() + UNMOUNT_LIMIT_SECONDS * 1000;
  const failures: string[] = [];

  async function run(verb: string, command: readonly string[], point: string): Promise<boolean> {
    const timeoutMs = Math.ceil(deadlineMs - clock.monotonicMs());
    const result = timeoutMs > 0 ? await exec({ argv: [...command, point], timeoutMs }) : undefined;
    if (result?.exitCode === 0) return true;
    failures.push(`failed to ${verb} ${point}: ${result === undefined ? "timed out" : describeK0sFailure(result)}`);
    return false;
  }

  async function release(volume: readonly VolumeMount[]): Promise<void> {
    for (const { point, isBlockDevice } of volume.toReversed()) {
      // The kubelet holds a raw device open through a loop device, so it cannot be unmounted.
      if (isBlockDevice) await run("flush", ["sync"], point);
      // An unmount alone writes nothing if another container still has a copy of the mount, and reports no write error.
      else if (await run("flush", ["sync", "--file-system"], point)) await run("unmount", ["umount"], point);
    }
  }

  const volumes = Map.groupBy(mounts, ({ isBlockDevice, point, device }) => (isBlockDevice ? point : device));
  await Promise.all([...volumes.values()].map(release));
  return failures;
}
