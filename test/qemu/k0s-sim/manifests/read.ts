/** Parses the objects in the files of one manifest stack. */
import { parseAllDocuments } from "yaml";
import type { SimKubeObject } from "../resources.ts";
import { isRecord } from "../schema.ts";

export type StackParseResult =
  | { readonly isRead: true; readonly objects: readonly SimKubeObject[] }
  /** One file with invalid YAML fails the whole stack. */
  | { readonly isRead: false; readonly problem: string };

export function parseStackFiles(files: readonly { readonly name: string; readonly text: string }[]): StackParseResult {
  const objects: SimKubeObject[] = [];
  for (const { name, text } of files) {
    const parseFailure = (why: string): StackParseResult => ({
      isRead: false,
      problem: `unable to build resources: error parsing ${name}: ${why}`,
    });
    for (const document of parseAllDocuments(text)) {
      const error = document.errors[0];
      if (error !== undefined)
        return parseFailure(`error converting YAML to JSON: yaml: ${error.message.split("\n")[0] ?? ""}`);
      const value: unknown = document.toJS();
      if (value === null || value === undefined) continue;
      if (!isRecord(value) || typeof value["kind"] !== "string" || typeof value["apiVersion"] !== "string")
        return parseFailure("Object 'Kind' is missing");
      if (value["kind"] === "List" && Array.isArray(value["items"]))
        objects.push(...(value["items"] as SimKubeObject[]));
      else objects.push({ ...value, metadata: value["metadata"] ?? { name: "" } } as SimKubeObject);
    }
  }
  return { isRead: true, objects };
}
