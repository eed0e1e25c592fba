/**
 * Signs kubelet certificates that a bootstrap token requests. The simulator signs immediately, whereas
 * kube-controller-manager takes a second. k0s allows this by binding `system:node-bootstrapper` and `…:nodeclient` to
 * `system:bootstrappers`.
 */
import { findBootstrapTokenRole } from "./api-server.ts";
import { type PemCertKeyPair, signKubeletCsr } from "./certificates.ts";
import { isRecord } from "./schema.ts";
import { findResourceTypeByName, type SimKubeObject } from "./resources.ts";
import type { SimObjectStore } from "./store.ts";
import type { SimHttpResponse, SimHttpRequest } from "./tls-server.ts";

const PATH = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const SIGNER = "kubernetes.io/kube-apiserver-client-kubelet";

/**
 * Handles the creation of a certificate signing request, and returns undefined for any other request. `keep` stores the
 * object on the etcd leader.
 */
export async function handleCsrCreation(
  {
    ca,
    store,
    keep,
  }: {
    readonly ca: PemCertKeyPair;
    readonly store: SimObjectStore;
    readonly keep: (object: SimKubeObject) => Promise<void>;
  },
  call: SimHttpRequest,
): Promise<SimHttpResponse | undefined> {
  if (call.method !== "POST" || call.path !== PATH || call.bearer === undefined) return undefined;
  if (findBootstrapTokenRole(store, call.bearer) !== "worker")
    return { status: 401, json: { kind: "Status", status: "Failure", reason: "Unauthorized", code: 401 } };
  const object = JSON.parse(call.body) as SimKubeObject & { readonly metadata: { readonly generateName?: string } };
  const spec = isRecord(object["spec"]) ? object["spec"] : {};
  const request = Buffer.from(String(spec["request"]), "base64").toString();
  const certificate = spec["signerName"] === SIGNER ? await signKubeletCsr(ca, request) : undefined;
  const name = `${object.metadata.generateName ?? "csr-"}${crypto.randomUUID().slice(0, 5)}`;
  const conditions = [{ type: certificate === undefined ? "Denied" : "Approved", status: "True" }];
  const signed = certificate === undefined ? {} : { certificate: Buffer.from(certificate).toString("base64") };
  const stored: SimKubeObject = { ...object, metadata: { name }, status: { conditions, ...signed } };
  if (findResourceTypeByName(store.resources(), "certificatesigningrequests") !== undefined) await keep(stored);
  return { status: 201, json: { ...stored, status: {} } };
}
