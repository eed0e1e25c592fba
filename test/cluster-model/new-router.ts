/** Replaces the router of the model's site. */
import { runCctl } from "../support/run-cctl.ts";
import { SAMPLE_BACKUP_CONTENT, SAMPLE_BACKUP_FACTS, encryptSampleBackup } from "../support/sample-backup.ts";
import type { ClusterFile } from "./cluster-file.ts";
import type { Site } from "./process.ts";

/** Gives every machine a lease in another subnet, and edits the file. The machines in service keep their old addresses. */
export async function prepareNewRouter({ cluster, operator }: Site, file: ClusterFile): Promise<void> {
  for (const machine of cluster.machines) {
    if (machine.isInService) machine.kept = { address: machine.host, isInUse: true };
    machine.host = machine.host.replace("127.77.", "127.78.");
  }
  file.endpoint = "10.0.1.50";
  // Encrypting takes real time, which a route of the model must not.
  const recipient = (await runCctl(operator, ["backup", "key"])).out.trim();
  const sealed = await encryptSampleBackup(SAMPLE_BACKUP_FACTS, SAMPLE_BACKUP_CONTENT, [recipient]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  cluster.nextBackup = sealed.value.bytes;
}
