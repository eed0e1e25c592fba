/** Lists and reads the backups at the destinations that a cluster file names, before any machine is in service. */
import type { StoredBackup } from "../../../api/backup.ts";
import { API_PORT } from "../../../api/wire.ts";
import { listReferencedSecretFiles } from "../../../config/secrets/secret-files.ts";
import { MAX_BACKUP_BYTES } from "../../../lib/archive/model.ts";
import { fail, formatErrorOnOneLine, hasErrorCode } from "../../../lib/core/app-error.ts";
import type { ByteStream } from "../../../lib/core/byte-stream.ts";
import { formatNodeAddress, parseNodeAddress } from "../../../lib/core/node-address.ts";
import { ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { type NodeClient, createNodeClient } from "../../client/client.ts";
import type { Known } from "../../engine/model.ts";
import { withUnsavedNode } from "../../store/store.ts";
import type { RenderedMachine } from "../model.ts";
import { lintMissingSecrets } from "../plan/machine.ts";
import { type ReadSecret, type SecretsByName, readSecrets } from "../../actions/secrets.ts";

export interface ReadableBackup extends StoredBackup {
  /** Streams the encrypted file. `founder` fetches it from the bucket or from its own disk. */
  readonly read: (founder: NodeClient) => ByteStream;
}

export interface BackupListing {
  readonly backups: readonly ReadableBackup[];
  /** One message for each destination that could not be listed. */
  readonly problems: readonly string[];
}

const reachesDestination = (field: string): boolean => /^(?:backup|proxy)\./.test(field);

/** Returns those of the secrets with which a machine reaches the document's backup destinations. */
export function selectDestinationSecrets(document: RenderedMachine["document"], secrets: SecretsByName): SecretsByName {
  const needed = listReferencedSecretFiles(document, reachesDestination);
  return Object.fromEntries(Object.entries(secrets).filter(([key]) => needed.some(({ name }) => name === key)));
}

export async function listStoredBackups(
  context: CctlContext,
  { client, document, text }: RenderedMachine,
  readSecret: ReadSecret,
): Promise<Known<BackupListing>> {
  const needed = listReferencedSecretFiles(document, reachesDestination);
  const secrets = await readSecrets(needed, readSecret);
  if (!secrets.ok) return secrets;
  const body = { document: text, secrets: secrets.value };
  const listed = await client.post("/v1/restore/stored", body);
  if (!listed.ok) return listed;
  const [missing] = listed.value.json.problems.length === 0 ? [] : lintMissingSecrets(needed, secrets.value);
  if (missing !== undefined) return fail("secret-missing", missing.message, { hint: missing.hint ?? "" });
  const received = await listReceivedBackups(context, document.backup?.receiver);
  if (!received.ok) return received;
  const own = listed.value.json.backups.map((backup): ReadableBackup => ({
    ...backup,
    read: (founder) =>
      founder.download(`/v1/restore/stored/${encodeURIComponent(backup.name)}`, MAX_BACKUP_BYTES, body),
  }));
  return ok({
    backups: [...own, ...received.value.backups],
    problems: [...listed.value.json.problems, ...received.value.problems],
  });
}

/** The receiver does not know the new machine, so cctl fetches from it as its operator. The file has its fingerprint. */
async function listReceivedBackups(
  context: CctlContext,
  receiver: { readonly address: string; readonly fingerprint: string } | undefined,
): Promise<Known<BackupListing>> {
  if (receiver === undefined) return ok({ backups: [], problems: [] });
  const address = parseNodeAddress(receiver.address, API_PORT);
  if (!address.ok) return fail("document", `invalid backup.receiver.address: ${address.error}`);
  const pinned = { address: formatNodeAddress(address.value), fingerprint: receiver.fingerprint };
  const store = withUnsavedNode(context.store, { address: address.value, pinned });
  const client = await createNodeClient({ ...context, store }, pinned.address);
  if (!client.ok) return client;
  const [listed, place] = [await client.value.get("/v1/backup"), `node ${receiver.address}`];
  if (!listed.ok)
    return hasErrorCode(listed.error, "interrupted")
      ? listed
      : ok({ backups: [], problems: [`${place}: ${formatErrorOnOneLine(listed.error)}`] });
  const backups = listed.value.json.backups.flatMap((backup): ReadableBackup | [] => {
    if (backup.sender === undefined) return [];
    const path = `/v1/backup/${encodeURIComponent(backup.name)}?sender=${encodeURIComponent(backup.sender)}` as const;
    return { ...backup, place, read: () => client.value.download(path, MAX_BACKUP_BYTES) };
  });
  return ok({ backups, problems: [] });
}
