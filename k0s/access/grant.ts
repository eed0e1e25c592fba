/**
 * Gets cluster credentials (the admin kubeconfig and join tokens) from k0s on a controller. The credentials are only
 * returned, never stored.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { runK0sCommand } from "../call.ts";
import { K0S_DATA_DIR } from "../paths.ts";
import { describeK0sFailure } from "../service/control.ts";

/** Creating a token writes a Secret to the Kubernetes API, which may be busy. */
const TOKEN_TIMEOUT_MS = 60_000;

export async function readAdminKubeconfig(host: Host): Promise<Result<Secret, AppError>> {
  const result = await runK0sCommand(host, ["kubeconfig", "admin"]);
  if (result.exitCode !== 0) return fail("kubeconfig", `k0s kubeconfig admin: ${describeK0sFailure(result)}`);
  return ok(new Secret("kubeconfig", result.stdout));
}

/** The error code for a cluster that k0s never lets any node join. Retrying does not help. */
export const NOT_JOINABLE_ERROR_CODE = "not-joinable";

export async function createK0sJoinToken(
  host: Host,
  { role, lifetimeMs }: { readonly role: "worker" | "controller"; readonly lifetimeMs: number },
): Promise<Result<Secret, AppError>> {
  const expiry = `${Math.round(lifetimeMs / 1000)}s`;
  const args = ["token", "create", "--role", role, "--expiry", expiry];
  const result = await runK0sCommand(host, args, { timeoutMs: TOKEN_TIMEOUT_MS });
  if (result.exitCode === 0) return ok(new Secret("token", result.stdout.trim()));
  const failure = describeK0sFailure(result);
  const [, refusalReason] = /refusing to create token: (.+)/.exec(failure) ?? [];
  return refusalReason === undefined
    ? fail("token", `k0s token create: ${failure}`)
    : fail(NOT_JOINABLE_ERROR_CODE, `no node can join this cluster; k0s reports: ${refusalReason}`);
}

/** Reads the PEM certificate that the Kubernetes API server presents. Returns undefined until k0s has created it. */
export async function readApiServerCertificate(host: Host): Promise<string | undefined> {
  const pem = await host.files.readText(`${K0S_DATA_DIR}/pki/server.crt`, { maxBytes: 64 * 1024 });
  return pem.ok ? pem.value : undefined;
}
