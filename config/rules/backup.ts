import { findAwsEndpointRegion } from "../../lib/core/s3-region.ts";
import { EXAMPLE_AGE_RECIPIENTS, MAX_AGE_RECIPIENTS } from "../values/age-key.ts";
import { parseIp } from "../values/ip.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { s3ValidationMessages } from "../messages/s3.ts";
import { volumeBackupValidationMessages } from "../messages/volume-backup.ts";
import { isDnsName } from "../values/names.ts";
import { MAX_BACKUP_SENDERS } from "../schema/backup-store.ts";
import {
  checkMutuallyExclusiveFields,
  checkSecretSource,
  definedEntriesWithIndex,
  type ValidationRuleContext,
  checkUniqueNames,
} from "./rule.ts";

const S3 = ["backup", "s3"];

export function validateBackupConfig(context: ValidationRuleContext): void {
  const { backup, role } = context.draft;
  if (backup === undefined || !context.isValidAt(["backup", "enabled"])) return;
  if (backup.enabled === false) return;
  if (role === "worker" && !context.isRunning && !context.given(["volumes"]) && !context.given(["backup", "volumes"]))
    return context.report(["backup"], volumeBackupValidationMessages.workerWithoutVolumes());
  for (const [index, recipient] of (backup.recipients ?? []).entries()) {
    if (EXAMPLE_AGE_RECIPIENTS.some((example) => example === recipient))
      context.report(["backup", "recipients", index], crossFieldValidationMessages.exampleRecipient());
  }
  const count = backup.recipients?.length ?? 0;
  if (count > MAX_AGE_RECIPIENTS)
    context.report(["backup", "recipients"], crossFieldValidationMessages.manyRecipients(count, MAX_AGE_RECIPIENTS));
  if (backup.s3 === undefined) return;
  checkBucketAddress(context);
  checkRegion(context);
  checkSecretSource(context, [...S3, "secretAccessKeyFrom"], backup.s3.secretAccessKeyFrom);
  const secret = ["secretAccessKey", "secretAccessKeyFrom"] as const;
  if (checkMutuallyExclusiveFields(context, S3, ...secret) && !secret.some((field) => context.given([...S3, field]))) {
    context.report([...S3, secret[0]], crossFieldValidationMessages.secretMissing(...secret));
  }
}

/**
 * A bucket in the endpoint is only a warning, and the endpoint is used as written, because a working store may have a
 * host name or path that happens to match its bucket.
 */
function checkBucketAddress(context: ValidationRuleContext): void {
  const { endpoint, bucket, folder, addressingStyle } = context.draft.backup?.s3 ?? {};
  if (endpoint === undefined || bucket === undefined) return;
  const { hostname, pathname, search } = new URL(endpoint);
  const [endpointPath, stylePath] = [
    [...S3, "endpoint"],
    [...S3, "addressingStyle"],
  ];
  const isAddress = parseIp(hostname.replace(/^\[|\]$/g, "")) !== undefined;
  const segments = pathname.split("/").filter((segment) => segment !== "");
  // The store reads everything after its own idea of the bucket as part of the object's name.
  const folderAfter = (start: readonly string[]): string =>
    [...start, bucket, folder ?? ""].join("/").replace(/\/$/, "");
  if (search !== "") context.report(endpointPath, s3ValidationMessages.ignoredQuery());
  if (segments.includes(bucket)) {
    const usedFolder = folderAfter(segments.slice(segments.indexOf(bucket) + 1));
    context.report(endpointPath, s3ValidationMessages.bucketInPath(bucket, usedFolder));
  } else if (!isAddress && hostname.startsWith(`${bucket.toLowerCase()}.`)) {
    if (addressingStyle === "virtual") context.report(endpointPath, s3ValidationMessages.bucketTwiceInHost(bucket));
    if (!context.given(stylePath))
      context.report(endpointPath, s3ValidationMessages.bucketInHost(bucket, folderAfter(segments)));
  }
  if (addressingStyle !== "virtual") return;
  if (isAddress) context.report(stylePath, s3ValidationMessages.virtualWithAddress());
  else if (!/^[a-z0-9.-]+$/.test(bucket) || !isDnsName(`${bucket}.${hostname.replace(/\.$/, "")}`))
    context.report(stylePath, s3ValidationMessages.virtualWithBucket(bucket));
}

function checkRegion(context: ValidationRuleContext): void {
  const { endpoint, region } = context.draft.backup?.s3 ?? {};
  const endpointRegion = endpoint === undefined ? undefined : findAwsEndpointRegion(endpoint);
  if (region !== undefined && endpointRegion !== undefined && region !== endpointRegion)
    context.report(S3, s3ValidationMessages.otherRegion(region, endpointRegion));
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
