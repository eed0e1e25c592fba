/** Checks that the limits in `node.kubelet` fit this machine's CPUs and memory. */
import { checkKubeletReservations, KUBELET_DROP_IN_NAME } from "../../k0s/kubelet.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export async function checkKubeletLimits(host: Host, files: readonly RenderedFile[]): Promise<Result<void, AppError>> {
  const dropIn = files.find(({ path }) => path.endsWith(`.d/${KUBELET_DROP_IN_NAME}`));
  if (dropIn === undefined || !/--(?:system-reserved|eviction-hard)=/.test(dropIn.content)) return ok(undefined);
  const memory = await host.files.readText("/proc/meminfo");
  if (!memory.ok) return memory;
  const stat = await host.files.readText("/proc/stat");
  if (!stat.ok) return stat;
  return checkKubeletReservations(dropIn.content, {
    processors: stat.value.match(/^cpu\d/gm)?.length ?? 0,
    memoryMiB: Math.floor(Number(/^MemTotal: +(\d+)/m.exec(memory.value)?.[1]) / 1024),
  });
}
