/** Returns a join token with its server URL replaced. A token is a gzipped, base64-encoded kubeconfig. */
import { gunzipSync, gzipSync } from "node:zlib";
import { isMap, parseDocument } from "yaml";
import { DEFAULT_KUBELET_DIRECTORY, type KubeletDirectory } from "../../config/kubelet-directory.ts";
import { JOIN_TOKEN_EXTENSION } from "../../config/token.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { replaceKubeconfigServer } from "./server.ts";

const INVALID_TOKEN = "k0s token create did not print a valid token";

function unpackToken(token: Secret): Result<Secret, AppError> {
  try {
    return ok(new Secret(token.field, gunzipSync(Buffer.from(token.reveal(), "base64")).toString("utf8")));
  } catch {
    return fail("token", INVALID_TOKEN);
  }
}

const packToken = (field: string, kubeconfig: string): Secret =>
  new Secret(field, gzipSync(kubeconfig).toString("base64"));

export function replaceJoinTokenServer(token: Secret, choose: (original: URL) => URL): Result<Secret, AppError> {
  const kubeconfig = unpackToken(token);
  if (!kubeconfig.ok) return kubeconfig;
  const replaced = replaceKubeconfigServer(kubeconfig.value, choose);
  if (!replaced.ok) return fail("token", "k0s token create printed a token without a server URL");
  return ok(packToken(token.field, replaced.value.kubeconfig.reveal()));
}

/** Records the cluster's kubelet directory in a token, because Kubernetes has no object that names it. k0s ignores it. */
export function addKubeletDirectoryToToken(
  token: Secret,
  kubeletDirectory: KubeletDirectory,
): Result<Secret, AppError> {
  if (kubeletDirectory === DEFAULT_KUBELET_DIRECTORY) return ok(token);
  const kubeconfig = unpackToken(token);
  if (!kubeconfig.ok) return kubeconfig;
  const document = parseDocument(kubeconfig.value.reveal());
  if (document.errors.length > 0 || !isMap(document.contents)) return fail("token", INVALID_TOKEN);
  document.set("extensions", [{ name: JOIN_TOKEN_EXTENSION, extension: { kubeletDirectory } }]);
  return ok(packToken(token.field, document.toString({ lineWidth: 0 })));
}
