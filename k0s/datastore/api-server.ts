/** Inspects the datastore through this controller's API server, which works for both etcd and SQLite. */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { requestWithKubeconfig } from "../membership/query.ts";
import { ADMIN_KUBECONFIG_PATH } from "../paths.ts";
import { type ResourceSize, parseResourceSizes } from "./parse.ts";

const LEASES_PATH = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const LEASE_NAME = "corium-write-check";
const TIMEOUT_MS = 10_000;

/**
 * Proves that the cluster accepts writes, which `/readyz` does not. The Lease gets the current time, because the API
 * server does not store an update that changes nothing.
 */
export async function writeTestLease(host: Host): Promise<Result<void, AppError>> {
  const post = JSON.stringify({
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: { name: LEASE_NAME },
    spec: { renewTime: new Date(host.clock.nowMs()).toISOString().replace("Z", "000Z") },
  });
  const request = { post, timeoutMs: TIMEOUT_MS };
  const patched = await requestWithKubeconfig(host, ADMIN_KUBECONFIG_PATH, `${LEASES_PATH}/${LEASE_NAME}`, {
    ...request,
    isPatch: true,
  });
  const isMissing = patched?.ok === true && patched.value.status === 404;
  const response = isMissing ? await requestWithKubeconfig(host, ADMIN_KUBECONFIG_PATH, LEASES_PATH, request) : patched;
  const failWith = (reason: string): Result<never, AppError> => fail("kubernetes", `a test write failed: ${reason}`);
  if (response === undefined) return failWith(`${ADMIN_KUBECONFIG_PATH} is missing or invalid`);
  if (!response.ok) return failWith(response.error.message);
  const { status, body } = response.value;
  if (status === 200 || status === 201) return ok(undefined);
  const message = getValueAtPath(parseJson(new TextDecoder().decode(body)), ["message"]);
  return failWith(typeof message === "string" ? message : `status ${status}`);
}

export const isQuotaExceededError = ({ message }: AppError): boolean => message.includes("database space exceeded");

/** Returns undefined if the API server does not respond. Its estimates are a minute or two old. */
export async function readResourceSizes(host: Host): Promise<readonly ResourceSize[] | undefined> {
  const request = { timeoutMs: TIMEOUT_MS, maxBytes: 32 * 1024 * 1024 };
  const response = await requestWithKubeconfig(host, ADMIN_KUBECONFIG_PATH, "/metrics", request);
  if (response?.ok !== true || response.value.status !== 200) return undefined;
  return parseResourceSizes(new TextDecoder().decode(response.value.body));
}
