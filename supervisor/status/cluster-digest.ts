/**
 * The cluster digest summarizes the cluster-wide part of a document. It is equal on all controllers whose documents
 * agree.
 */
import { hashClusterSettings } from "../../apply/cluster-content.ts";
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import { listFieldsInUse, readWrittenContents } from "../../apply/secret-content.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

/** The cluster CA's private key, used to key the digest. Every controller has it, and no readonly user does. */
export const CLUSTER_CA_KEY_PATH = `${K0S_DATA_DIR}/pki/ca.key`;

/**
 * Returns a keyed digest of the document's cluster-wide settings. It is undefined on workers, and until k0s has created
 * or fetched its CA.
 */
export async function readClusterSettingsDigest(
  host: Host,
  document: Document | undefined,
  handedOver?: string,
): Promise<string | undefined> {
  if (document?.role === undefined || document.role === "worker") return undefined;
  const key = await host.files.readText(CLUSTER_CA_KEY_PATH, { maxBytes: 64 * 1024 });
  if (!key.ok) return undefined;
  const contents = await readWrittenContents(host, listFieldsInUse(document, handedOver));
  return hashClusterSettings(document, sha256Of(`cluster-digest:${key.value}`), handedOver, contents);
}
