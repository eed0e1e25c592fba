/** Returns a join token with its server URL replaced. A token is a gzipped, base64-encoded kubeconfig. */
import { gunzipSync, gzipSync } from "node:zlib";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { replaceKubeconfigServer } from "./server.ts";

export function replaceJoinTokenServer(token: Secret, choose: (original: URL) => URL): Result<Secret, AppError> {
  let kubeconfig: Secret;
  try {
    kubeconfig = new Secret(token.field, gunzipSync(Buffer.from(token.reveal(), "base64")).toString("utf8"));
  } catch {
    return fail("token", "k0s token create did not print a valid token");
  }
  const replaced = replaceKubeconfigServer(kubeconfig, choose);
  if (!replaced.ok) return fail("token", "k0s token create printed a token without a server URL");
  return ok(new Secret(token.field, gzipSync(replaced.value.kubeconfig.reveal()).toString("base64")));
}
