import { findInnermost } from "../../lib/core/paths.ts";
import { K0S_KUBELET_DIRECTORY, STANDARD_KUBELET_DIRECTORY } from "../kubernetes/kubelet-directory.ts";
import { asWarningIf } from "../messages/codes.ts";
import { workloadStorageMessages } from "../messages/workload-storage.ts";
import { listDocumentMountPoints } from "../storage/mount-points.ts";
import type { ValidationRuleContext } from "./rule.ts";

const PATH = ["cluster", "kubeletDirectory"];

/** Reports that the kubelet's data would be on an encrypted volume in k0s's own directory, but is not in the standard one. */
export function checkKubeletDataEncrypted(context: ValidationRuleContext): void {
  const { role, cluster, install, luks = [] } = context.draft;
  const written = cluster?.kubeletDirectory;
  if (role === "controller" || written === K0S_KUBELET_DIRECTORY || !context.isValidAt(PATH)) return;
  const mounts = listDocumentMountPoints(context.draft);
  const findVolume = (point: string | undefined): string | undefined =>
    point && luks.find((entry) => entry?.mountPoint === point)?.name;
  const bypassed = findVolume(findInnermost(K0S_KUBELET_DIRECTORY, mounts));
  const mount = findInnermost(STANDARD_KUBELET_DIRECTORY, mounts);
  const isEncrypted = (mount === undefined ? install?.encrypt : findVolume(mount)) !== undefined;
  if (bypassed === undefined || isEncrypted) return;
  // Without the field, the cluster may have inherited k0s's directory.
  context.report(PATH, asWarningIf(written === undefined, workloadStorageMessages.kubeletUnencrypted(bypassed)));
}
