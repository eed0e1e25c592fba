import { findInnermost } from "../../lib/core/paths.ts";
import { K0S_KUBELET_DIRECTORY, STANDARD_KUBELET_DIRECTORY } from "../kubernetes/kubelet-directory.ts";
import { workloadStorageMessages } from "../messages/workload-storage.ts";
import { listDocumentMountPoints } from "../storage/mount-points.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** Warns if the kubelet's data would be on an encrypted volume in the default directory, but is not in the chosen one. */
export function checkKubeletDataEncrypted(context: ValidationRuleContext): void {
  const { role, cluster, install, luks = [] } = context.draft;
  if (role === "controller" || cluster?.kubeletDirectory !== STANDARD_KUBELET_DIRECTORY) return;
  const mounts = listDocumentMountPoints(context.draft);
  const findVolume = (point: string | undefined): string | undefined =>
    point && luks.find((entry) => entry?.mountPoint === point)?.name;
  const bypassed = findVolume(findInnermost(K0S_KUBELET_DIRECTORY, mounts));
  const mount = findInnermost(STANDARD_KUBELET_DIRECTORY, mounts);
  const isEncrypted = (mount === undefined ? install?.encrypt : findVolume(mount)) !== undefined;
  if (bypassed !== undefined && !isEncrypted)
    context.report(["cluster", "kubeletDirectory"], workloadStorageMessages.kubeletUnencrypted(bypassed));
}
