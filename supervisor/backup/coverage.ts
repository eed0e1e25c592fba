/** Finds what the node's document leaves without a usable backup. */
import type { HealthProblem } from "../../api/checks/model.ts";
import type { VolumeBackupStatus } from "../../api/volume-backup.ts";
import type { Document } from "../../config/document.ts";
import { EXAMPLE_AGE_RECIPIENTS, usableAgeRecipients } from "../../config/values/age-key.ts";

/** A list of nothing but example keys fails the checks of the backups themselves. */
export function findExampleKeyProblems(document: Document | undefined): readonly HealthProblem[] {
  const { recipients = [] } = document?.backup ?? {};
  const example = recipients.find((key) => EXAMPLE_AGE_RECIPIENTS.includes(key));
  if (example === undefined || usableAgeRecipients(recipients).length === 0) return [];
  return [{ code: "backup-example-key", cause: `${example} in backup.recipients is an example from the manual` }];
}

export function findUncopiedVolumeProblems(
  document: Document | undefined,
  status: VolumeBackupStatus | null | undefined,
): readonly HealthProblem[] {
  const names = (status?.volumes ?? []).map(({ name }) => name);
  const isDecided = document?.backup?.volumes !== undefined || document?.declinesVolumeBackups === true;
  if (isDecided || names.length === 0) return [];
  const subject = names.length === 1 ? `the volume ${names[0]} has` : `${names.length} volumes have`;
  return [{ code: "volumes-not-copied", cause: `${subject} no backup, so a dead disk loses the data` }];
}
