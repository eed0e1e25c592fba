/** Reads the file that kubectl's `-f` flag names, or standard input for `-`. */
import { readFileSync } from "node:fs";
import { parseAllDocuments } from "yaml";
import { callApi, type KubeConfig } from "./api-client.ts";
import { textAt } from "./config-values.ts";
import type { KubectlResult } from "./kubectl-result.ts";
import { type KubeObject, pathOf, type Resource, resourceOf } from "./resources.ts";

export const readNamed = async (file: string): Promise<string> =>
  file === "-" ? await Bun.stdin.text() : readFileSync(file, "utf8");

/** Simulates `kubectl get -f`: fetches the objects that a manifest names. The output is always JSON. */
export async function getNamed(
  config: KubeConfig,
  resources: readonly Resource[],
  { text, isMissingFine }: { readonly text: string; readonly isMissingFine: boolean },
): Promise<KubectlResult> {
  const items: unknown[] = [];
  const errors: string[] = [];
  for (const document of parseAllDocuments(text)) {
    const object = document.toJS() as KubeObject | null;
    if (object === null) continue;
    const { apiVersion, kind, metadata } = object;
    const resource = resourceOf(resources, object);
    if (resource === undefined) {
      errors.push(
        `error: resource mapping not found for name: "${metadata.name}" namespace: "${metadata.namespace ?? ""}" from "STDIN": no matches for kind "${kind}" in version "${apiVersion}"\nensure CRDs are installed first`,
      );
      continue;
    }
    const namespace = resource.isNamespaced ? (metadata.namespace ?? "default") : undefined;
    const reply = await callApi(config, "GET", pathOf(resource, namespace, metadata.name));
    if (reply.status === 200) items.push(reply.body);
    else if (reply.status !== 404 || !isMissingFine) {
      errors.push(`Error from server (${textAt(reply.body, "reason")}): ${textAt(reply.body, "message")}`);
    }
  }
  const output = items.length === 1 ? items[0] : { apiVersion: "v1", kind: "List", items };
  return {
    out: items.length === 0 ? "" : `${JSON.stringify(output, null, 4)}\n`,
    err: errors.map((error) => `${error}\n`).join(""),
    exitCode: errors.length === 0 ? 0 : 1,
  };
}
