/** Describes for the operator what a restore will lose, keep and warn about. This file is pure. */
import { listReferencedSecretFiles } from "../../config/secret-files.ts";
import type { RestoreAnswer } from "../../api/restore.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { isK0sDataOnDataDisk } from "../../provision/first-boot/restore-plan.ts";
import type { PlannedRestore } from "./model.ts";
import { RESTORE_WORKLOAD_TIMEOUT_MS } from "./progress.ts";

export function describeRestore(planned: PlannedRestore): Omit<RestoreAnswer, "status" | "operation"> {
  const { backup, restored, hostname, document, answering, findings, removals } = planned;
  const { manifest } = backup;
  const isInService = restored.firstBoot === undefined;
  const isSameDocument = planned.text === backup.document;
  const known = [...(manifest.nodes ?? planned.nodes), hostname, ...restored.former.map(({ name }) => name)];
  const newerNodes = planned.nodes.filter((node) => !known.some((name) => name.toLowerCase() === node));
  const deleted = restored.controllers.filter((name) => name.toLowerCase() !== hostname.toLowerCase());
  const when = (condition: boolean, line: string): readonly string[] => (condition ? [line] : []);
  return {
    onto: isInService ? "in-service" : "first-boot",
    hostname,
    backup: { at: manifest.at, hostname: manifest.hostname, cluster: manifest.cluster.name },
    lost: [
      `every change to the cluster's objects since ${manifest.at}: what was made since is gone, what was deleted is back`,
      ...removals.lost,
      ...when(
        newerNodes.length > 0,
        `the Nodes that joined since, until \`cctl restart WORKER k0sworker\`: ${newerNodes.join(", ")}`,
      ),
      ...when(
        deleted.length > 0,
        `the Nodes of the former controllers, and their pods, which Kubernetes replaces if they have an owner: ${deleted.join(", ")}`,
      ),
      ...when(
        !isInService,
        `whatever datastore, certificates and manifests k0s has left in ${K0S_DATA} or on a disk for it`,
      ),
    ],
    kept: isInService
      ? [
          "the node's document, secrets, claim and disks",
          "the files in volumes, as they are now: they are in no backup",
        ]
      : ["the machine's own claim, fingerprint and record of its disks"],
    warnings: [
      ...when(
        isInService && !isSameDocument,
        "the node's document is not the backup's: its add-ons and manifests are applied to the restored cluster",
      ),
      ...removals.warnings,
      ...when(isInService, "every container on this node is killed; those of the backup's pods are started again"),
      ...when(!isInService, "the files in volumes, and image bundles, are in no backup"),
      ...when(
        !isInService && hostname !== manifest.hostname,
        `it will be called ${hostname}, not ${manifest.hostname}: what is bound to that name, as local volumes are, stays pending`,
      ),
      ...when(
        !isInService && document.role !== "single" && document.cluster.endpoint === undefined && !document.ha.enabled,
        "without cluster.endpoint workers and kubeconfigs lead to the former address; at another one workers have to join anew",
      ),
      ...when(
        !isInService && manifest.controllers.some(({ address }) => address === undefined),
        `the backup does not say where ${manifest.hostname} was, so it was not asked: make sure that it is off`,
      ),
      ...when(
        !isInService,
        "the controllers that the backup is of stand down once they reach this machine: after a rehearsal, reset it before it leaves its own network",
      ),
      ...findings.map(formatFinding),
    ],
    former: restored.former.map((each) => ({ ...each, isAnswering: answering.includes(each) })),
    isJoinable: restored.datastore === "etcd" && document.role !== "single",
    isOnDataDisk: isK0sDataOnDataDisk(document),
    secrets: listReferencedSecretFiles(document, (field) => !field.startsWith("join.")).map(({ name }) => name),
    workloadTimeoutSeconds: RESTORE_WORKLOAD_TIMEOUT_MS / 1000,
  };
}
