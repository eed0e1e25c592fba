/** Reads the secret content that a restore compares, to list what k0s will delete from the restored data. */
import { readSourceContents } from "../../apply/secret-content.ts";
import type { Document } from "../../config/document.ts";
import { listSecretContentFields, type SecretContents } from "../../config/secret-content.ts";
import { normalizeSecretContent } from "../../k0s/secret-content.ts";
import type { Host } from "../../lib/core/ports.ts";

/** A file that the node has wins over the backup's, as it does in the restore itself. */
export async function readRestoreContents(
  host: Host,
  backedUp: readonly { readonly path: string; readonly content: Uint8Array }[],
  before: Document | undefined,
  after: Document,
): Promise<Record<"before" | "after", SecretContents>> {
  const resolve = (document: Document | undefined, own?: SecretContents): SecretContents =>
    new Map(
      (document === undefined ? [] : listSecretContentFields(document)).flatMap(({ path, source }) => {
        const bytes = backedUp.find((file) => file.path === source.file)?.content;
        const text = own?.get(path) ?? (bytes && new TextDecoder().decode(bytes));
        return text === undefined ? [] : [[path, normalizeSecretContent(path, text)] as const];
      }),
    );
  return {
    before: resolve(before),
    after: resolve(after, await readSourceContents(host, listSecretContentFields(after))),
  };
}
