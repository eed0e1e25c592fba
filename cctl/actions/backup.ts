/** Creates a backup on a node, downloads it and verifies it with the operator's key. */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import { decryptAndValidateBackup } from "../../lib/archive/archive.ts";
import { type BackupManifest, MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { parseBackupFileName } from "../../lib/archive/names.ts";
import { tapStream } from "../../lib/archive/stream.ts";
import type { BackupBody } from "../../api/backup.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { readUnverifiedRole } from "../../lib/pki/verify.ts";
import { followOperation } from "../shell/follow.ts";
import { requireParentDirectory } from "../cli/output-file.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { readOrCreateBackupKey } from "../cli/backup-key.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";

export interface VerifiedBackup {
  /** The path on the operator's machine. */
  readonly file: string;
  readonly sizeBytes: number;
  readonly manifest: BackupManifest;
}

/** Backs up a controller to `file`, by default under its name in the current directory. `others` are further recipients. */
export async function takeVerifiedBackup(
  context: CctlContext,
  client: NodeClient,
  { file, others = [] }: { readonly file?: string | undefined; readonly others?: readonly string[] } = {},
): Promise<Result<VerifiedBackup, AppError>> {
  // The node would also refuse a non-admin, but only after cctl had already created a backup key.
  const certificate = await context.store.readText("certificate");
  if (!certificate.ok) return certificate;
  if (certificate.value === undefined || readUnverifiedRole(certificate.value) !== "admin")
    return fail("not-authorised", "creating a backup requires the admin role, which your certificate does not have");
  const key = await readOrCreateBackupKey(context);
  if (!key.ok) return key;
  const ownRecipients = await deriveAgeRecipients(key.value);
  if (!ownRecipients.ok) return ownRecipients;
  const name = await createBackup(context, client, { recipients: [...ownRecipients.value, ...others] });
  const saved = name.ok ? await downloadBackup(context, client, name.value, file) : name;
  return saved.ok ? verifyBackup(context, saved.value, key.value) : saved;
}

/** Creates a backup on the node, waits for it to finish and returns its name. */
export async function createBackup(
  context: CctlContext,
  client: NodeClient,
  body: BackupBody,
): Promise<Result<string, AppError>> {
  const response = await client.post("/v1/backup", body);
  if (!response.ok) return response;
  const { operation, name } = response.value.json;
  const finished = await followOperation(context, client, operation);
  return finished.ok ? ok(name) : finished;
}

export async function refuseExistingFile(
  context: CctlContext,
  file: string,
  flag = "--file",
): Promise<Result<void, AppError>> {
  const directory = await requireParentDirectory(context, file);
  if (!directory.ok) return directory;
  const existing = await context.files.stat(file, { noFollow: true });
  if (!existing.ok) return existing;
  return existing.value === null
    ? ok(undefined)
    : fail("exists", `${file} already exists`, { hint: `pass a different ${flag}` });
}

/** Downloads a backup and returns the path of the local file. */
export async function downloadBackup(
  context: CctlContext,
  client: NodeClient,
  name: string,
  outputFile?: string,
  sender?: string,
): Promise<Result<string, AppError>> {
  // The name comes from the node and becomes a local path, so it must be validated.
  if (parseBackupFileName(name) === undefined) return fail("no-backup", `'${name}' is not a valid backup name`);
  const file = outputFile ?? name;
  const available = await refuseExistingFile(context, file);
  if (!available.ok) return available;
  const query = sender === undefined ? "" : `?sender=${encodeURIComponent(sender)}`;
  const chunks = client.download(`/v1/backup/${name}${query}`, MAX_BACKUP_BYTES);
  const written = await context.files.write(file, chunks, { mode: 0o600 });
  if (written.ok) return ok(file);
  const hint = `to retry, run \`cctl backup fetch ${client.name} ${name}${sender === undefined ? "" : ` --sender ${sender}`}\``;
  return written.error.code === "unreachable" ? { ok: false, error: { ...written.error, hint } } : written;
}

export async function verifyBackup(
  context: CctlContext,
  file: string,
  key: Secret,
): Promise<Result<VerifiedBackup, AppError>> {
  let sizeBytes = 0;
  const chunks = tapStream(context.files.readChunks(file), ({ length }) => (sizeBytes += length));
  const opened = await decryptAndValidateBackup({ name: file, chunks }, key);
  return opened.ok ? ok({ file, sizeBytes, manifest: opened.value.manifest }) : opened;
}
