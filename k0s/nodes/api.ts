/** Reads and patches Nodes directly through the Kubernetes API, without starting a program. */
import { getValueAtPath } from "../../config/path.ts";
import type { ErrorCode } from "../../lib/core/error-code.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { requestWithKubeconfig } from "../membership/query.ts";
import { MAX_NODE_LIST_BYTES } from "./drain.ts";

const TIMEOUT_MS = 15_000;
const ERROR_CODES: Readonly<Record<number, ErrorCode>> = { 404: "no-node", 409: "changed" };

/** Calls the Nodes API. Fails with the code `no-node`, `changed` or `kubernetes`. */
export async function callNodesApi(
  host: Host,
  kubeconfig: string,
  path: string,
  patch?: object,
  timeoutMs = TIMEOUT_MS,
): Promise<Result<unknown, AppError>> {
  const response = await requestWithKubeconfig(host, kubeconfig, `/api/v1/nodes${path}`, {
    timeoutMs,
    maxBytes: MAX_NODE_LIST_BYTES,
    ...(patch && { post: JSON.stringify(patch), isPatch: true }),
  });
  if (response === undefined)
    return fail("kubernetes", `cannot query the Kubernetes API: no credentials in ${kubeconfig}`);
  if (!response.ok) return fail("kubernetes", "the Kubernetes API is not responding", { cause: response.error });
  const { status, body } = response.value;
  const json = parseJson(new TextDecoder().decode(body));
  if (status === 200) return ok(json);
  const apiMessage = getValueAtPath(json, ["message"]);
  return fail(
    ERROR_CODES[status] ?? "kubernetes",
    `the Kubernetes API responded with status ${status}${typeof apiMessage === "string" ? `: ${apiMessage}` : ""}`,
  );
}
