import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeHost } from "./fake-host.ts";
import { FAKE_KUBECONFIG } from "./fake-nodes-api.ts";

/** Makes the API server list a LoadBalancer Service `apps/web` without an address, for as long as `exists` holds. */
export function fakeServiceWithoutAddress(fake: FakeHost, exists = (): boolean => true): void {
  const metadata = { name: "web", namespace: "apps", annotations: { "meta.helm.sh/release-name": "web" } };
  const body = Buffer.from(JSON.stringify({ items: [{ metadata, spec: { type: "LoadBalancer" } }] }));
  fake.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  fake.setHttp(async ({ url }) => ok({ status: url.endsWith("/apps/services") && exists() ? 200 : 404, url, body }));
}
