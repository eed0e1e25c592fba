/** Stores the values that the node's cluster has instead of the defaults (docs/adr/0431-safe-defaults.md). */
import { type InheritedSettings, withoutChangedSettings } from "../config/inherited.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import { migrateOldDefaults } from "../config/old-defaults.ts";
import type { KeyValueRepository } from "./meta.ts";
import type { StoredDocument } from "./model.ts";

interface InheritedRecord {
  /** The applied document that the settings complete. Absent during the first boot. */
  readonly documentSha256?: string | undefined;
  readonly settings: InheritedSettings;
}

/** An earlier release does not update the record, so a record for another document means that one has applied this. */
export function readInheritedSettings(
  meta: Pick<KeyValueRepository, "get">,
  applied: StoredDocument | undefined,
): InheritedSettings {
  const text = meta.get("inherited-settings");
  const record = text === undefined ? undefined : (JSON.parse(text) as InheritedRecord);
  if (applied === undefined) return record?.settings ?? {};
  return record?.documentSha256 === applied.sha256 ? record.settings : migrateOldDefaults(applied.text);
}

export function writeInheritedSettings(
  meta: Pick<KeyValueRepository, "set">,
  inherited: InheritedSettings,
  applied: StoredDocument | undefined,
): void {
  const hasSettings = applied !== undefined && Object.keys(inherited).length > 0;
  const written = hasSettings ? parseDocument(applied.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).written : undefined;
  const record: InheritedRecord = {
    documentSha256: applied?.sha256,
    settings: withoutChangedSettings(inherited, written),
  };
  meta.set("inherited-settings", JSON.stringify(record));
}
