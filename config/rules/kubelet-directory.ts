import { isAtOrBelow } from "../../lib/core/paths.ts";
import { DEFAULT_KUBELET_DIRECTORY, STANDARD_KUBELET_DIRECTORY } from "../kubelet-directory.ts";
import { workloadStorageMessages } from "../messages/workload-storage.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** Warns if the kubelet's data would be on an encrypted volume in the default directory, but is not in the chosen one. */
export function checkKubeletDataEncrypted(context: ValidationRuleContext): void {
  const { role, cluster, install, disks = [], raid = [], luks = [] } = context.draft;
  if (role === "controller" || cluster?.kubeletDirectory !== STANDARD_KUBELET_DIRECTORY) return;
  const mounts = [...disks, ...raid, ...luks].flatMap((entry) => entry?.mountPoint ?? []).toSorted();
  const findMount = (path: string): string | undefined => mounts.findLast((point) => isAtOrBelow(path, point));
  const findVolume = (point: string | undefined): string | undefined =>
    point && luks.find((entry) => entry?.mountPoint === point)?.name;
  const bypassed = findVolume(findMount(DEFAULT_KUBELET_DIRECTORY));
  const mount = findMount(STANDARD_KUBELET_DIRECTORY);
  const isEncrypted = (mount === undefined ? install?.encrypt : findVolume(mount)) !== undefined;
  if (bypassed !== undefined && !isEncrypted)
    context.report(["cluster", "kubeletDirectory"], workloadStorageMessages.kubeletUnencrypted(bypassed));
}
