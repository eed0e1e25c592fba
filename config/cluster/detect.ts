/** Tells a cluster file from a node's document, without loading the code that validates one. */
import { documentSchema } from "../schema/root.ts";
import { decodeYamlDocument } from "../yaml.ts";

export const CLUSTER_FILE_KEYS: readonly string[] = ["all", "controllers", "workers", "mesh", "machines"];

/** Returns true if the text has the top-level key `machines` and is not a cloud-config. It need not be valid. */
export function isClusterFile(source: string | Uint8Array): boolean {
  const text = typeof source === "string" ? source : new TextDecoder().decode(source);
  if (!text.includes("machines")) return false;
  const { root } = decodeYamlDocument(text, ["machines", ...Object.keys(documentSchema.shape)]);
  if (root !== undefined) return Object.hasOwn(root, "machines");
  return /^\ufeff?machines:/m.test(text) && !/^\ufeff?corium:/m.test(text);
}
