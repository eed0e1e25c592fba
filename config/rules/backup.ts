import { MAX_AGE_RECIPIENTS } from "../age-key.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { MAX_BACKUP_SENDERS } from "../schema/backup-store.ts";
import {
  checkMutuallyExclusiveFields,
  checkSecretSource,
  definedEntriesWithIndex,
  type ValidationRuleContext,
  checkUniqueNames,
} from "./rule.ts";

const FIELDS = ["recipients", "schedule", "path", "s3", "receiver", "keep"];
const S3 = ["backup", "s3"];

export function validateBackupConfig(context: ValidationRuleContext): void {
  const { backup, role } = context.draft;
  if (backup === undefined || !context.isValidAt(["backup", "enabled"])) return;
  if (backup.enabled !== true) {
    for (const field of FIELDS.filter((name) => context.given(["backup", name]))) {
      if (field === "schedule" && backup.schedule === "daily") continue;
      context.report(["backup", field], crossFieldValidationMessages.notEnabled("backup", field));
    }
    return;
  }
  if (role === "worker") return context.report(["backup"], crossFieldValidationMessages.notOnWorker("backup"));
  const count = backup.recipients?.length ?? 0;
  // This is only a warning, because documents written before backups were implemented have no recipients and must stay
  // valid.
  if (count === 0 && context.isValidAt(["backup", "recipients"])) {
    context.report(["backup", "enabled"], crossFieldValidationMessages.noRecipients());
  }
  if (count > MAX_AGE_RECIPIENTS)
    context.report(["backup", "recipients"], crossFieldValidationMessages.manyRecipients(count, MAX_AGE_RECIPIENTS));
  if (backup.s3 === undefined) return;
  checkSecretSource(context, [...S3, "secretAccessKeyFrom"], backup.s3.secretAccessKeyFrom);
  const secret = ["secretAccessKey", "secretAccessKeyFrom"] as const;
  if (checkMutuallyExclusiveFields(context, S3, ...secret) && !secret.some((field) => context.given([...S3, field]))) {
    context.report([...S3, secret[0]], crossFieldValidationMessages.secretMissing(...secret));
  }
}

export function validateBackupStoreConfig(context: ValidationRuleContext): void {
  const path = ["backupStore", "senders"];
  const senders = context.draft.backupStore?.senders ?? [];
  if (senders.length > MAX_BACKUP_SENDERS)
    context.report(path, crossFieldValidationMessages.manySenders(senders.length, MAX_BACKUP_SENDERS));
  if (senders.length > 0 && context.draft.api?.enabled === false)
    context.report(path, crossFieldValidationMessages.sendersWithoutApi());
  checkUniqueNames(context, path, senders, "senders");
  const seen = new Set<string>();
  for (const [index, { fingerprint }] of definedEntriesWithIndex(senders)) {
    if (fingerprint === undefined) continue;
    if (seen.has(fingerprint))
      context.report([...path, index, "fingerprint"], crossFieldValidationMessages.duplicateSender());
    seen.add(fingerprint);
  }
}
