/** Serves a test chart both as a Helm repository and as an OCI registry. */
import { sha256Of } from "../../../lib/core/sha256.ts";
import { packTestChart } from "../../support/chart-file.ts";

/** Returns a request handler. The repository is at the root, and the chart's path in the registry is `charts/NAME`. */
export async function publishChart(
  name: string,
  template: string,
  versions: readonly string[],
): Promise<(request: Request) => Response | undefined> {
  const responses = new Map<string, () => Response>();
  function push(kind: "blobs" | "manifests", mediaType: string, content: string | Uint8Array, ...tags: string[]) {
    const body = Buffer.from(content);
    const digest = `sha256:${sha256Of(body)}`;
    const headers = { "content-type": mediaType, "docker-content-digest": digest };
    for (const reference of [digest, ...tags])
      responses.set(`/v2/charts/${name}/${kind}/${reference}`, () => new Response(body, { headers }));
    return { mediaType, digest, size: body.length };
  }
  for (const version of versions) {
    const { bytes } = await packTestChart(name, template, version);
    responses.set(`/${name}-${version}.tgz`, () => new Response(Buffer.from(bytes)));
    const manifest = {
      schemaVersion: 2,
      config: push("blobs", "application/vnd.cncf.helm.config.v1+json", JSON.stringify({ name, version })),
      layers: [push("blobs", "application/vnd.cncf.helm.chart.content.v1.tar+gzip", bytes)],
    };
    push("manifests", "application/vnd.oci.image.manifest.v1+json", JSON.stringify(manifest), version);
  }
  const entries = versions.map((version) => ({ name, version, urls: [`${name}-${version}.tgz`] }));
  responses.set("/index.yaml", () => Response.json({ apiVersion: "v1", entries: { [name]: entries } }));
  return ({ url }) => responses.get(new URL(url).pathname)?.();
}
