/**
 * Serves a fake cluster's Nodes over HTTP: get, list by label, and patch. Authorization is tested in test/kubernetes.
 */
import { fail } from "../../lib/core/app-error.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { buildNodeObject, type FakeKube, patchNode } from "./fake-k0s/kube.ts";

const pem = (label: string): string => btoa(`-----BEGIN ${label}-----\nfake\n-----END ${label}-----\n`);

export const FAKE_KUBECONFIG = JSON.stringify({
  clusters: [{ cluster: { server: "https://api.example.net:6443", "certificate-authority-data": pem("CERTIFICATE") } }],
  users: [{ user: { "client-certificate-data": pem("CERTIFICATE"), "client-key-data": pem("PRIVATE KEY") } }],
});

export function fakeNodesApi(kube: FakeKube): HttpClient {
  return async ({ url, post }) => {
    if (kube.failure !== undefined) return fail("refused", `${url} refused the connection`);
    const respond = (status: number, json: object = {}) => ok({ status, url, body: Buffer.from(JSON.stringify(json)) });
    const { pathname, searchParams } = new URL(url);
    const name = pathname.split("/")[4];
    if (name === undefined) {
      const [key = "", value] = searchParams.get("labelSelector")?.split("=") ?? [];
      const items = [...kube.nodes].map(buildNodeObject).filter(({ metadata }) => metadata.labels?.[key] === value);
      return respond(200, { items });
    }
    const node = kube.nodes.get(name);
    if (node === undefined) return respond(404);
    if (post !== undefined) {
      const { resourceVersion } = (JSON.parse(post) as { metadata: { resourceVersion?: string } }).metadata;
      if (![undefined, buildNodeObject([name, node]).metadata.resourceVersion].includes(resourceVersion))
        return respond(409);
      patchNode(kube, name, post);
    }
    return respond(200, buildNodeObject([name, node]));
  };
}
