/** Calls this node's etcd member through its JSON gateway, with the client certificate that k0s creates for the API server. */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host, HttpRequest } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { K0S_DATA_DIR } from "../paths.ts";

export const LOCAL_ETCD_URL = "https://127.0.0.1:2379";
export const ETCD_CLIENT_TLS_FILES = {
  authority: `${K0S_DATA_DIR}/pki/etcd/ca.crt`,
  certificate: `${K0S_DATA_DIR}/pki/apiserver-etcd-client.crt`,
  key: `${K0S_DATA_DIR}/pki/apiserver-etcd-client.key`,
} as const;

/** Returns the body of a successful response. `action` names the request in an error. */
export async function requestLocalEtcd(
  host: Host,
  action: string,
  path: string,
  request: Partial<Pick<HttpRequest, "post" | "timeoutMs" | "maxBytes">>,
): Promise<Result<string, AppError>> {
  const pems: string[] = [];
  for (const file of [ETCD_CLIENT_TLS_FILES.authority, ETCD_CLIENT_TLS_FILES.certificate, ETCD_CLIENT_TLS_FILES.key]) {
    const text = await host.files.readText(file);
    if (!text.ok) return fail("etcd", `failed to query etcd: ${text.error.message}`);
    pems.push(text.value);
  }
  const [trust = "", certificate = "", key = ""] = pems;
  const response = await host.http({
    url: `${LOCAL_ETCD_URL}${path}`,
    trust,
    isTrustExclusive: true,
    identity: { certificate, privateKey: new Secret("the key of etcd's client", key) },
    timeoutMs: 15_000,
    maxBytes: 65_536,
    ...request,
  });
  if (!response.ok) return fail("etcd", `failed to query etcd: ${response.error.message}`);
  const text = new TextDecoder().decode(response.value.body);
  if (response.value.status === 200) return ok(text);
  const message = getValueAtPath(parseJson(text), ["message"]);
  const reason = (typeof message === "string" ? message : text).trim().slice(0, 200);
  return fail("etcd", `etcd ${action} failed with status ${response.value.status}: ${reason}`);
}
