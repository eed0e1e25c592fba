/** Parses the objects in the files of one manifest stack. */
import { parseAllDocuments } from "yaml";
import type { KubeObject } from "../resources.ts";
import { isRecord } from "../schema.ts";

export type StackContent =
  | { readonly isRead: true; readonly objects: readonly KubeObject[] }
  /** One file with invalid YAML fails the whole stack. */
  | { readonly isRead: false; readonly problem: string };

export function readStack(files: readonly { readonly name: string; readonly text: string }[]): StackContent {
  const objects: KubeObject[] = [];
  for (const { name, text } of files) {
    const parseFailure = (why: string): StackContent => ({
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
      if (value["kind"] === "List" && Array.isArray(value["items"])) objects.push(...(value["items"] as KubeObject[]));
      else objects.push({ ...value, metadata: value["metadata"] ?? { name: "" } } as KubeObject);
    }
  }
  return { isRead: true, objects };
}
