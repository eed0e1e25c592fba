import { MAX_RECIPIENTS } from "../age-key.ts";
import { ruleSays } from "../messages/rules.ts";
import { MAX_SENDERS } from "../schema/backup-store.ts";
import { checkExclusive, checkSource, entries, type RuleContext, uniqueNames } from "./rule.ts";

const FIELDS = ["recipients", "schedule", "path", "s3", "receiver", "keep"];
const S3 = ["backup", "s3"];

export function checkBackup(context: RuleContext): void {
  const { backup, role } = context.draft;
  if (backup === undefined || !context.isSound(["backup", "enabled"])) return;
  if (backup.enabled !== true) {
    for (const field of FIELDS.filter((name) => context.given(["backup", name]))) {
      if (field === "schedule" && backup.schedule === "daily") continue;
      context.report(["backup", field], ruleSays.notEnabled("backup", field));
    }
    return;
  }
  if (role === "worker") return context.report(["backup"], ruleSays.notOnWorker("backup"));
  const count = backup.recipients?.length ?? 0;
  // This is only a warning, because documents written before backups were implemented have no recipients and must stay
  // valid.
  if (count === 0 && context.isSound(["backup", "recipients"])) {
    context.report(["backup", "enabled"], ruleSays.noRecipients());
  }
  if (count > MAX_RECIPIENTS) context.report(["backup", "recipients"], ruleSays.manyRecipients(count, MAX_RECIPIENTS));
  if (backup.s3 === undefined) return;
  checkSource(context, [...S3, "secretAccessKeyFrom"], backup.s3.secretAccessKeyFrom);
  const secret = ["secretAccessKey", "secretAccessKeyFrom"] as const;
  if (checkExclusive(context, S3, ...secret) && !secret.some((field) => context.given([...S3, field]))) {
    context.report([...S3, secret[0]], ruleSays.secretMissing(...secret));
  }
}

export function checkBackupStore(context: RuleContext): void {
  const path = ["backupStore", "senders"];
  const senders = context.draft.backupStore?.senders ?? [];
  if (senders.length > MAX_SENDERS) context.report(path, ruleSays.manySenders(senders.length, MAX_SENDERS));
  if (senders.length > 0 && context.draft.api?.enabled === false) context.report(path, ruleSays.sendersWithoutApi());
  uniqueNames(context, path, senders, "senders");
  const seen = new Set<string>();
  for (const [index, { fingerprint }] of entries(senders)) {
    if (fingerprint === undefined) continue;
    if (seen.has(fingerprint)) context.report([...path, index, "fingerprint"], ruleSays.duplicateSender());
    seen.add(fingerprint);
  }
}
