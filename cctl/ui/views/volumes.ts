/** Builds the Volumes tab, which shows the same as `cctl volume list`. */
import type { VolumeBackupAnswer } from "../../../api/volume-backup.ts";
import {
  VOLUME_TABLE_HEADERS,
  listVolumeNotes,
  listVolumeRows,
  listVolumeWarnings,
} from "../../output/volume-backup.ts";
import type { PageSection } from "../model.ts";
import { styledLineWithCommands, uiStyledLine } from "./lines.ts";
import { tableSection } from "./sections.ts";

export function buildVolumeTabSections(
  status: VolumeBackupAnswer,
  name: string,
  nowMs: number,
): readonly PageSection[] {
  const rows = listVolumeRows(status, nowMs).map((row) => row.map((cell) => uiStyledLine(cell)));
  const listing = [...listVolumeWarnings(status), ...listVolumeNotes(status)].map((note) =>
    styledLineWithCommands(note, name),
  );
  const isUnknown = rows.length === 0 && status.problem !== undefined;
  return [
    ...(isUnknown ? [] : [tableSection("Volumes", VOLUME_TABLE_HEADERS, rows)]),
    ...(listing.length === 0 ? [] : [{ title: "Backups", listing }]),
  ];
}
