/**
 * Serves a fake cluster's Nodes over HTTP: get, list by label, and patch. Authorization is tested in test/kubernetes.
 */
import type { Document } from "../../config/document.ts";
import { k0sInstallArgv, k0sUnitNameOf } from "../../k0s/argv.ts";
import { desiredLabelsAndTaints, parseLabel, parseTaint } from "../../k0s/labels/model.ts";
import { ADMIN_KUBECONFIG_PATH, k0sUnitFilePath, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { formatExecStart, unitCommandFromInstallArgv } from "../../k0s/unit.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { HttpClient } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { findNodeRestrictionError } from "../qemu/k0s-sim/node-restriction.ts";
import type { FakeHost } from "./fake-host.ts";
import { buildNodeObject, type FakeKube, patchNode } from "./fake-k0s/kube.ts";

const pem = (label: string): string => btoa(`-----BEGIN ${label}-----\nfake\n-----END ${label}-----\n`);

export const FAKE_CLUSTER_CA = atob(pem("CERTIFICATE"));

export const FAKE_KUBECONFIG = JSON.stringify({
  clusters: [{ cluster: { server: "https://api.example.net:6443", "certificate-authority-data": pem("CERTIFICATE") } }],
  users: [{ user: { "client-certificate-data": pem("CERTIFICATE"), "client-key-data": pem("PRIVATE KEY") } }],
});

/** With `isKubelet`, a patch is restricted as the NodeRestriction admission plugin would. */
export function fakeNodesApi(kube: FakeKube, { isKubelet = false } = {}): HttpClient {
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
      const restriction = isKubelet ? findNodeRestrictionError(name, JSON.parse(post)) : undefined;
      if (restriction !== undefined) return respond(403, { message: restriction });
      patchNode(kube, name, post);
    }
    return respond(200, buildNodeObject([name, node]));
  };
}

/** Gives a machine its k0s unit and its credentials for the Nodes API. */
export function connectToFakeNodesApi(host: FakeHost, kube: FakeKube, document: Document): void {
  const isWorker = document.role === "worker";
  const command = unitCommandFromInstallArgv(k0sInstallArgv(document, {}) ?? []);
  host.put(k0sUnitFilePath(k0sUnitNameOf(document)), `[Service]\n${formatExecStart(command)}\nRestart=always\n`);
  Object.assign(host, { http: fakeNodesApi(kube, { isKubelet: isWorker }) });
  if (!isWorker) host.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  if (document.role === "controller") return;
  if (host.text(KUBELET_KUBECONFIG_PATH) === undefined) host.put(KUBELET_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  host.put("/kubelet.pem", atob(pem("CERTIFICATE")) + atob(pem("PRIVATE KEY")));
}

/** Returns the labels and taints of a Node that a kubelet has just registered. */
export function registeredEntriesOf(document: Document) {
  const { labels, taints } = desiredLabelsAndTaints(document);
  return { labels: Object.fromEntries(labels.map(parseLabel)), taints: taints.map(parseTaint) };
}
