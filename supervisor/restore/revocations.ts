/** Reads which operator certificates were revoked on the node that made a backup. */
import type { ValidatedBackup } from "../../lib/archive/model.ts";
import { collectStream } from "../../lib/archive/stream.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { streamErrorToResult } from "../../lib/core/byte-stream.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CertificateId } from "../../lib/pki/model.ts";
import { readRevocationsFromBackup } from "../../state/backup-database.ts";
import type { UploadedBackup } from "./upload.ts";

export async function readBackedUpRevocations(
  uploaded: UploadedBackup,
  { database }: ValidatedBackup,
): Promise<Result<readonly CertificateId[], AppError>> {
  const image = await collectStream(uploaded.read(database)).then(ok, streamErrorToResult);
  return image.ok ? readRevocationsFromBackup(image.value) : image;
}
