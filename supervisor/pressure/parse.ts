/** Finds the pods that the kernel or the kubelet has stopped because the node ran short of something. */
import { KERNEL_LOG_SOURCE } from "../../api/activity.ts";
import type { LogLine } from "../../api/wire.ts";
import { parseK0sLogLine } from "../../k0s/log-line.ts";

export type StoppedPod =
  | { readonly kind: "killed" | "denied"; readonly uid: string }
  | { readonly kind: "evicted"; readonly name: string; readonly resource: string | undefined };

/** The journal lines that `parseStoppedPods` needs, as a pattern for `journalctl --grep`. */
export const STOPPED_POD_LINES = "^oom-kill:|^cgroup: fork rejected|Eviction manager: (must evict|pods evicted)";

/** A static pod has a hash for its UID. */
const POD_CGROUP = String.raw`/kubepods/(?:\w+/)?pod([\da-f-]{32,36})`;
/** A container that reaches its own limit has another `oom_memcg`. That harms no other pod, so it does not match. */
const KILLED = new RegExp(String.raw`^oom-kill:\S*?,(?:global_oom|oom_memcg=/kubepods),task_memcg=${POD_CGROUP}`);
const DENIED = new RegExp(`^cgroup: fork rejected by pids controller in ${POD_CGROUP}`);
const MUST_EVICT = /^Eviction manager: must evict pod\(s\) to reclaim resourceName="([a-z-]+)"/;
/** The line before it says "failed to evict" if the pod is slow to exit, although the eviction goes on. */
const EVICTED = /^Eviction manager: pods evicted, waiting for pod to be cleaned up pods=\[(.*)]/;
const POD_NAME = /[a-z\d-]+\/[a-z\d.-]+/g;

/** `lines` must be oldest first, because the kubelet names the resource before it names the pod. */
export function parseStoppedPods(lines: readonly LogLine[]): readonly StoppedPod[] {
  const pods: StoppedPod[] = [];
  let resource: string | undefined;
  for (const line of lines) {
    const { part, text } = parseK0sLogLine(line);
    if (part === KERNEL_LOG_SOURCE) {
      const [killed, denied] = [KILLED.exec(text)?.[1], DENIED.exec(text)?.[1]];
      if (killed !== undefined) pods.push({ kind: "killed", uid: killed });
      if (denied !== undefined) pods.push({ kind: "denied", uid: denied });
    } else if (part === "kubelet") {
      for (const name of EVICTED.exec(text)?.[1]?.match(POD_NAME) ?? []) pods.push({ kind: "evicted", name, resource });
      resource = MUST_EVICT.exec(text)?.[1];
    }
  }
  return pods;
}
