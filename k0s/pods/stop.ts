/**
 * Stops a node's containers in an order that keeps storage running until its volumes are unmounted. The kubelet must not
 * be running, because it would start them again. No Kubernetes object changes, so the same pods run again after the boot
 * (docs/adr/0411-stopping-pods.md).
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { GRACE_LIMIT_SECONDS, MIN_STOP_SECONDS, MIN_WORKLOAD_LIMIT_SECONDS, type PodContainer } from "./model.ts";
import { listVolumeMounts, readMountTable } from "./mounts.ts";
import { type StopContainersPorts, listContainersWhenReady, stopContainerGroup } from "./stop-container.ts";
import { flushAndUnmountVolumes } from "./unmount.ts";

/**
 * Workloads need DNS and the pod network while they exit. CRI does not expose a pod's priority, so such pods are
 * recognized by the conventional name of their namespace.
 */
const isSystemContainer = ({ namespace }: PodContainer): boolean => namespace.endsWith("-system");

/** The konnectivity agent exits only at a second SIGTERM, so it would always use up its grace period. It stores nothing. */
const shortenKonnectivityGrace = (container: PodContainer): PodContainer =>
  /^kube-system\/konnectivity-agent-[^/]+\/konnectivity-agent$/.test(container.name)
    ? { ...container, graceSeconds: MIN_STOP_SECONDS }
    : container;

/** Stops the pods that use volumes, then flushes and unmounts the volumes. All other pods keep running. */
export async function releaseVolumes(ports: StopContainersPorts): Promise<Result<void, AppError>> {
  const table = await readMountTable(ports.host.files);
  if (!table.ok) return table;
  const mounts = listVolumeMounts(table.value);
  if (mounts.length === 0) return ok(undefined);

  const listed = await listContainersWhenReady(ports);
  const usesVolume = ({ podUid }: PodContainer): boolean => mounts.some((mount) => mount.podUid === podUid);
  const stopped = listed.ok
    ? await stopContainerGroup(ports, "containers with volumes", listed.value.filter(usesVolume))
    : listed;
  // Even if a pod still runs, a flush saves what it has written so far.
  const failures = await flushAndUnmountVolumes(ports.host, mounts);
  if (failures.length > 0) return fail("volumes", "failed to release every volume", { details: failures });
  ports.report("flushed and unmounted the volumes");
  return stopped;
}

/** Stops every container. A failure does not stop the later rounds, because the machine powers off in any case. */
export async function stopContainers(ports: StopContainersPorts): Promise<Result<void, AppError>> {
  const { clock } = ports.host;
  const startedMs = clock.monotonicMs();
  const released = await releaseVolumes(ports);
  const remainingSeconds = GRACE_LIMIT_SECONDS.workload - Math.floor((clock.monotonicMs() - startedMs) / 1000);
  const limits = { ...GRACE_LIMIT_SECONDS, workload: Math.max(remainingSeconds, MIN_WORKLOAD_LIMIT_SECONDS) };

  const listed = await listContainersWhenReady(ports);
  if (!listed.ok) return listed;
  for (const round of ["workload", "system"] as const) {
    const containers = listed.value.filter((container) => isSystemContainer(container) === (round === "system"));
    await stopContainerGroup(ports, `${round} containers`, containers.map(shortenKonnectivityGrace), limits[round]);
  }
  return released;
}
