/** Tells a cluster file from a node's document, without loading the code that validates one. */
import { documentSchema } from "../schema/root.ts";
import { decodeYamlDocument } from "../yaml/yaml.ts";

export const CLUSTER_FILE_KEYS: readonly string[] = ["all", "controllers", "workers", "mesh", "hub", "machines"];

/**
 * Returns true if the text is meant as a cluster file, valid or not: it has the top-level key `machines`, or it has
 * another key of a cluster file and no document field. A cloud-config is never one.
 */
export function isClusterFile(text: string): boolean {
  if (!text.includes("machines") && !/^\ufeff?(?:all|controllers|workers|mesh|hub):/m.test(text)) return false;
  const documentKeys = Object.keys(documentSchema.shape);
  const { root } = decodeYamlDocument(text, [...CLUSTER_FILE_KEYS, ...documentKeys]);
  const isCloudConfig = /^\ufeff?corium:/m.test(text);
  if (root === undefined) return !isCloudConfig && /^\ufeff?machines:/m.test(text);
  return Object.hasOwn(root, "machines") || !(isCloudConfig || documentKeys.some((key) => Object.hasOwn(root, key)));
}
