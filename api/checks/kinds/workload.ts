/** Lists the health checks of what runs in the cluster. */
import type { CheckKind } from "../kind.ts";

export const WORKLOAD_CHECK_KINDS = {
  "addon-failing": {
    name: "add-on {subject}",
    meaning: "Helm or k0s has failed to install, upgrade or uninstall an add-on.",
    severity: "degraded",
    rank: "declared",
    summary: "the add-on {subject} has failed",
    fix: "if its settings are wrong, correct the add-on in the document and apply it again; Helm's errors are in `cctl logs NODE --unit k0scontroller`",
    graceMs: 0,
    apply: "declared",
    area: "status",
    hasBareMessage: true,
  },
  "manifests-rejected": {
    name: "manifests {subject}",
    meaning: "Kubernetes has rejected an object of `manifests`.",
    severity: "degraded",
    rank: "declared",
    summary: "Kubernetes has rejected the manifests {subject}",
    fix: "correct the object in the document and apply it again",
    graceMs: 0,
    apply: "declared",
    area: "events",
    isSentence: true,
    isUrgent: true,
  },
  "restore-unfinished": {
    name: "restore",
    meaning: "After a restore, the Nodes and workloads of the backup are not all running yet.",
    severity: "degraded",
    rank: "declared",
    summary: "the restored workload is not running yet",
    fix: "wait, or see why its pods do not start with `kubectl get pods -A`",
    graceMs: 0,
    apply: "if-new",
    area: "events",
    isSentence: true,
    hasBareMessage: true,
  },
} satisfies Record<string, CheckKind>;
