/** Reads the file that kubectl's `-f` flag names, or standard input for `-`. */
import { readFileSync } from "node:fs";
import { parseAllDocuments } from "yaml";
import { callSimApi, type SimKubeConfig } from "./api-client.ts";
import { stringAtPath } from "./config-values.ts";
import type { SimKubectlResult } from "./kubectl-result.ts";
import { type SimKubeObject, buildResourcePath, type KubeResourceType, findResourceTypeOfObject } from "./resources.ts";

export const readManifestArgument = async (file: string): Promise<string> =>
  file === "-" ? await Bun.stdin.text() : readFileSync(file, "utf8");

/** Simulates `kubectl get -f`: fetches the objects that a manifest names. The output is always JSON. */
export async function getObjectsInManifest(
  config: SimKubeConfig,
  resources: readonly KubeResourceType[],
  { text, isMissingFine }: { readonly text: string; readonly isMissingFine: boolean },
): Promise<SimKubectlResult> {
  const items: unknown[] = [];
  const errors: string[] = [];
  for (const document of parseAllDocuments(text)) {
    const object = document.toJS() as SimKubeObject | null;
    if (object === null) continue;
    const { apiVersion, kind, metadata } = object;
    const resource = findResourceTypeOfObject(resources, object);
    if (resource === undefined) {
      errors.push(
        `error: resource mapping not found for name: "${metadata.name}" namespace: "${metadata.namespace ?? ""}" from "STDIN": no matches for kind "${kind}" in version "${apiVersion}"\nensure CRDs are installed first`,
      );
      continue;
    }
    const namespace = resource.isNamespaced ? (metadata.namespace ?? "default") : undefined;
    const reply = await callSimApi(config, "GET", buildResourcePath(resource, namespace, metadata.name));
    if (reply.status === 200) items.push(reply.body);
    else if (reply.status !== 404 || !isMissingFine) {
      errors.push(`Error from server (${stringAtPath(reply.body, "reason")}): ${stringAtPath(reply.body, "message")}`);
    }
  }
  const output = items.length === 1 ? items[0] : { apiVersion: "v1", kind: "List", items };
  return {
    out: items.length === 0 ? "" : `${JSON.stringify(output, null, 4)}\n`,
    err: errors.map((error) => `${error}\n`).join(""),
    exitCode: errors.length === 0 ? 0 : 1,
  };
}
