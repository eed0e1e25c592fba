/** Checks on a node that a signing certificate leads to a CA in the image's keyring. */
import { type AppError, fail } from "../core/app-error.ts";
import { nodePaths } from "../core/paths.ts";
import type { Host } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import { BUNDLE_KEYRING_FILE } from "./model.ts";
import { buildSignerChainArgv, parseSignerChainProblem, type SignerChain } from "./signer-chain.ts";

export async function verifySignerChain(
  host: Pick<Host, "exec" | "files" | "random">,
  { signer, intermediates, signedAtMs }: SignerChain,
): Promise<Result<void, AppError>> {
  const file = `${nodePaths().runDir}/signer-${host.random.uuid()}.pem`;
  // OpenSSL refuses a file without certificates, so the signer is included even though it is not needed.
  const written = await host.files.write(file, [signer, ...intermediates, ""].join("\n"), { mode: 0o600 });
  if (!written.ok) return written;
  const argv = buildSignerChainArgv(BUNDLE_KEYRING_FILE, signedAtMs, file);
  const { exitCode, stderr, failure } = await host.exec({ argv, stdin: `${signer}\n` });
  await host.files.remove(file);
  if (exitCode === 0) return ok(undefined);
  const problem = parseSignerChainProblem(stderr);
  if (problem !== undefined) return fail("signer", problem.message, { hint: problem.hint });
  return fail("openssl", `failed to check the signing certificate: ${failure ?? stderr.trim().split("\n")[0]}`);
}
