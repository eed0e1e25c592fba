/**
 * Serves a fake cluster's Nodes over HTTP: get, list by label, and patch. Authorization is tested in test/kubernetes.
 */
import { fail } from "../../lib/core/app-error.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import type { FakeKube } from "./fake-kube.ts";

const pem = (label: string): string => btoa(`-----BEGIN ${label}-----\nfake\n-----END ${label}-----\n`);

export const FAKE_KUBECONFIG = JSON.stringify({
  clusters: [{ cluster: { server: "https://api.example.net:6443", "certificate-authority-data": pem("CERTIFICATE") } }],
  users: [{ user: { "client-certificate-data": pem("CERTIFICATE"), "client-key-data": pem("PRIVATE KEY") } }],
});

type StringMapPatch = Readonly<Record<string, string | null>>;

interface Patch {
  readonly metadata: {
    readonly resourceVersion?: string;
    readonly labels?: StringMapPatch;
    readonly annotations?: StringMapPatch;
  };
  readonly spec?: { readonly unschedulable: boolean | null };
}

const merged = (before?: StringMapPatch, change?: StringMapPatch): Record<string, string> =>
  Object.fromEntries(
    Object.entries({ ...before, ...change }).flatMap(([key, value]) => (value === null ? [] : [[key, value]])),
  );

export function fakeNodesApi(kube: FakeKube): HttpClient {
  const objectOf = (name: string) => {
    const { isReady, labels, annotations } = kube.nodes.get(name) ?? {};
    return {
      metadata: { name, labels, annotations, resourceVersion: String(Bun.hash(JSON.stringify(kube.nodes.get(name)))) },
      status: { conditions: [{ type: "Ready", status: isReady === true ? "True" : "False" }] },
    };
  };
  return async ({ url, post }) => {
    if (kube.failure !== undefined) return fail("refused", `${url} refused the connection`);
    const respond = (status: number, json: object = {}) => ok({ status, url, body: Buffer.from(JSON.stringify(json)) });
    const { pathname, searchParams } = new URL(url);
    const name = pathname.split("/")[4];
    if (name === undefined) {
      const [key = "", value] = searchParams.get("labelSelector")?.split("=") ?? [];
      const items = [...kube.nodes.keys()].map(objectOf).filter(({ metadata }) => metadata.labels?.[key] === value);
      return respond(200, { items });
    }
    const node = kube.nodes.get(name);
    if (node === undefined) return respond(404);
    if (post !== undefined) {
      const { metadata, spec } = JSON.parse(post) as Patch;
      if (![undefined, objectOf(name).metadata.resourceVersion].includes(metadata.resourceVersion)) return respond(409);
      node.labels = merged(node.labels, metadata.labels);
      node.annotations = merged(node.annotations, metadata.annotations);
      if (spec !== undefined) node.unschedulable = spec.unschedulable === true;
    }
    return respond(200, objectOf(name));
  };
}
