/** Edits the API server in the kubelet's kubeconfig, which k0s writes only once. */
import { isSameHost } from "../diff/growth.ts";
import { formatApiServerUrl, replaceKubeconfigServer, urlHostWithoutBrackets } from "../k0s/access/server.ts";
import { parseKubeconfigCredentials } from "../k0s/membership/parse.ts";
import { KUBELET_KUBECONFIG_PATH } from "../k0s/paths.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import type { FileEdit } from "./file-edit.ts";

/** Returns the host that the kubelet's kubeconfig names, and the edit that replaces it unless it is the endpoint. */
export async function switchKubeletServer(
  host: Host,
  endpoint: string,
): Promise<Result<{ readonly server: string; readonly edits: readonly FileEdit[] }, AppError>> {
  const path = KUBELET_KUBECONFIG_PATH;
  const text = await host.files.readText(path);
  if (!text.ok) return fail("kubernetes", "failed to read the kubelet's kubeconfig", { cause: text.error });
  const old = URL.parse(parseKubeconfigCredentials(text.value)?.server ?? "");
  const replaced = replaceKubeconfigServer(new Secret(path, text.value), (url) => {
    url.hostname = endpoint.includes(":") ? `[${endpoint}]` : endpoint;
    return url;
  });
  if (old === null || !replaced.ok) return fail("kubernetes", `${path} is not a valid kubeconfig`);
  const server = urlHostWithoutBrackets(old);
  if (isSameHost(server, endpoint)) return ok({ server, edits: [] });
  const file = { path, mode: 0o600, content: replaced.value.kubeconfig.reveal() };
  // The rest of the file may hold the kubelet's private key.
  const serverLine = (url: URL): string => `server: ${formatApiServerUrl(url)}\n`;
  return ok({ server, edits: [{ file, shown: { old: serverLine(old), new: serverLine(replaced.value.server) } }] });
}
