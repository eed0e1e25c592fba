/** Restarts the containers that started before their data disk was mounted, and would otherwise never see it. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { PodContainer } from "./model.ts";
import { readMountTable } from "./mounts.ts";
import { type StopContainersPorts, listContainersWhenReady, stopContainerGroup } from "./stop-container.ts";

/** Stops the containers to which the mount at `point` has not propagated. The kubelet then starts them again. */
export async function stopContainersMissingMount(
  ports: StopContainersPorts,
  point: string,
): Promise<Result<void, AppError>> {
  const { host, runtime } = ports;
  const table = await readMountTable(host.files);
  if (!table.ok) return table;
  const device = table.value.findLast((mount) => mount.point === point)?.device;
  if (device === undefined) return fail("mounts", `${point} is not mounted`);
  // The kernel has repeated the mount wherever the kubelet had bound the empty directory, as it does for a local volume.
  const points = table.value.filter((mount) => mount.device === device).map((mount) => `${mount.point}/`);
  const containsMount = (path: string): boolean => points.some((each) => each.startsWith(path.replace(/\/*$/, "/")));

  const listed = await listContainersWhenReady(ports);
  if (!listed.ok) return listed;
  const affected: PodContainer[] = [];
  for (const container of listed.value) {
    const paths = await runtime.listPrivateHostPaths(container.id);
    if (!paths.ok) return paths;
    if (paths.value.some(containsMount)) affected.push(container);
  }
  return stopContainerGroup(ports, `containers that started without ${point}`, affected);
}
