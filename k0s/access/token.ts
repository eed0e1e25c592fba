/** A join token that leads somewhere else: it is base64 of gzip of a kubeconfig. Pure. */
import { gunzipSync, gzipSync } from "node:zlib";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { withServer } from "./server.ts";

export function withJoinServer(token: Secret, choose: (own: URL) => URL): Result<Secret, AppError> {
  let kubeconfig: Secret;
  try {
    kubeconfig = new Secret(token.field, gunzipSync(Buffer.from(token.reveal(), "base64")).toString("utf8"));
  } catch {
    return fail("token", "k0s token create printed something that is no token");
  }
  const made = withServer(kubeconfig, choose);
  if (!made.ok) return fail("token", "k0s token create printed a token without a server");
  return ok(new Secret(token.field, gzipSync(made.value.kubeconfig.reveal()).toString("base64")));
}
