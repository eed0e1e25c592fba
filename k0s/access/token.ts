/** Returns a join token with its server URL replaced. A token is a gzipped, base64-encoded kubeconfig. */
import { gunzipSync, gzipSync } from "node:zlib";
import { isMap, parseDocument } from "yaml";
import { K0S_KUBELET_DIRECTORY, type KubeletDirectory } from "../../config/kubernetes/kubelet-directory.ts";
import { JOIN_TOKEN_EXTENSION } from "../../config/values/token.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import type { CertificateId } from "../../lib/pki/model.ts";
import { replaceKubeconfigServer } from "./server.ts";
import type { InheritedSettings } from "../../config/inherited.ts";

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

/** A token must fit into a secret file of 64 KiB, and each revocation adds about 30 bytes. */
const MAX_REVOCATIONS_IN_TOKEN = 1_000;

/**
 * Records in a token what a joining node must know and Kubernetes has no object for. k0s ignores it. `revoked` is
 * ordered oldest first.
 */
export function addClusterSettingsToToken(
  token: Secret,
  {
    kubeletDirectory,
    inherited,
    revoked,
    restoredAtMs,
  }: {
    readonly kubeletDirectory: KubeletDirectory;
    readonly inherited: InheritedSettings;
    readonly revoked: readonly CertificateId[];
    readonly restoredAtMs?: number | undefined;
  },
): Result<Secret, AppError> {
  const newest = revoked.slice(-MAX_REVOCATIONS_IN_TOKEN).map(({ issuer, serial }) => ({ issuer, serial }));
  const extension = {
    inherited,
    ...(kubeletDirectory !== K0S_KUBELET_DIRECTORY && { kubeletDirectory }),
    ...(newest.length > 0 && { revoked: newest }),
    ...(restoredAtMs !== undefined && { restoredAtMs }),
  };
  const kubeconfig = unpackToken(token);
  if (!kubeconfig.ok) return kubeconfig;
  const document = parseDocument(kubeconfig.value.reveal());
  if (document.errors.length > 0 || !isMap(document.contents)) return fail("token", INVALID_TOKEN);
  document.set("extensions", [{ name: JOIN_TOKEN_EXTENSION, extension }]);
  return ok(packToken(token.field, document.toString({ lineWidth: 0 })));
}
