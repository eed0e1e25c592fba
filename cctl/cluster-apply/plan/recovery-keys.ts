/** Plans the recovery keys of the volumes that are bound to the TPM. */
import { hasFault } from "../../../api/checks/faults.ts";
import { formatLabels } from "../../engine/model.ts";
import { type ApplyPhase, type ClusterSnapshot, type PlannedMachine, needsFirstBoot } from "../model.ts";

function needsRecoveryKey(one: PlannedMachine): boolean {
  const existing = needsFirstBoot(one) ? [] : (one.current?.document.luks ?? one.document.luks);
  const isNew = (name: string): boolean => existing.every((volume) => volume.name !== name);
  return (
    one.document.luks.some(({ name, unlock }) => unlock === "tpm2" && isNew(name)) ||
    hasFault(one.status, "volume-key-missing")
  );
}

export function addRecoveryKeys({ machines }: ClusterSnapshot): ApplyPhase {
  const nodes = machines.filter(needsRecoveryKey);
  const steps = [`add a recovery key to each TPM volume of ${formatLabels(nodes)} that has none, and save it`];
  return { kind: "recovery-keys", nodes, stops: [], steps };
}
