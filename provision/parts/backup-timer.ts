import { usableRecipients } from "../../config/age-key.ts";
import type { Document } from "../../config/document.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { renderUnit } from "../../lib/core/unit-file.ts";

export const BACKUP_TIMER = "/etc/systemd/system/corium-backup.timer";

/** Its service is the image's. Without a key to encrypt to there is nothing to start. */
export function renderBackupTimer({ backup }: Document): readonly RenderedFile[] {
  if (backup === undefined || usableRecipients(backup.recipients).length === 0) return [];
  const content = renderUnit("Written by corium from the node's document.", [
    ["Unit", [["Description", "Corium backups, as the document schedules them"]]],
    [
      "Timer",
      [
        ["OnCalendar", backup.schedule],
        ["Persistent", "yes"],
      ],
    ],
    ["Install", [["WantedBy", "timers.target"]]],
  ]);
  return [{ path: BACKUP_TIMER, mode: 0o644, content }];
}
