import type { ValidationProblem } from "../../config/messages/codes.ts";
import { volumeBackupValidationMessages } from "../../config/messages/volume-backup.ts";

/** Every message about `backup.volumes` takes at most two paths or names. */
export const VOLUME_BACKUP_MESSAGE_SAMPLES: readonly ValidationProblem[] = Object.values(
  volumeBackupValidationMessages,
).map((message) => message("/var/lib", "/var/lib/k0s"));
