import { gzipSync } from "node:zlib";
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host.ts";
import { FAKE_KUBECONFIG } from "./fake-nodes-api.ts";

/** k0s 1.36.3 recorded this after a restart while the repository was down. */
export const REPOSITORY_ERROR = `can't create Helm commands for chart "k0s-addon-chart-stock": failed to initialize repository: can't add repository: "repo" is not a valid chart repository or cannot be reached: Get "https://10.0.2.2:45475/index.yaml": dial tcp 10.0.2.2:45475: connect: connection refused`;

export interface HelmRecord {
  readonly status: string;
  readonly version: string;
  readonly config?: object;
}

/** Makes the API server list Helm's records of a release, oldest first. Returns the requests for them. */
export function fakeHelmRecords(fake: FakeHost, records: readonly HelmRecord[]): readonly string[] {
  const items = records.map(({ status, version, config }, index) => {
    const release = gzipSync(JSON.stringify({ info: { status }, chart: { metadata: { version } }, config }));
    return { metadata: { labels: { version: `${index + 1}` } }, data: { release: btoa(release.toString("base64")) } };
  });
  const requests: string[] = [];
  fake.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  fake.setHttp(async ({ url }) => {
    const isListed = url.includes("/secrets?");
    if (isListed) requests.push(url);
    return ok({ status: isListed ? 200 : 404, url, body: Buffer.from(JSON.stringify({ items })) });
  });
  return requests;
}
