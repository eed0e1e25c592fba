/** Handles a document that arrives before the first boot. */
import { type SecretChange, storeSecrets } from "../../provision/machine/store-secrets.ts";
import type { Requester } from "../../state/model.ts";
import { problem, type ErrorResponse, formatErrorForResponse } from "./problem.ts";
import type { ApiServices } from "./services.ts";

/**
 * Returns true while bootstrap is changing the machine. A live system that has finished installing counts too, because
 * it is about to reboot and lose whatever it is given.
 */
export async function isProvisioning({ bootstrap, install }: ApiServices): Promise<boolean> {
  const state = await bootstrap.settled();
  return state === "running" || (state === "done" && install !== undefined);
}

/**
 * Writes the document where bootstrap looks first, and starts bootstrap. Returns the error response, or undefined on
 * success.
 */
export async function acceptFirstBootDocument(
  services: ApiServices,
  text: string,
  requester: Requester,
  origin: "apply" | "install",
  secrets: SecretChange = {},
): Promise<ErrorResponse | undefined> {
  const { state, host, paths, bootstrap } = services;
  if (await isProvisioning(services)) {
    const operation = state.operations.running()?.id;
    const hint = Object.keys(secrets).length === 0 ? "" : "; to send only secrets now, omit the document";
    return problem(409, `the node is being provisioned; wait until provisioning finishes or fails${hint}`, {
      reason: "busy",
      ...(operation === undefined ? {} : { operation }),
    });
  }
  const stored = await storeSecrets(host, secrets);
  if (!stored.ok) return problem(503, formatErrorForResponse(stored.error), { reason: "not-written" });
  const written = await host.files.write(paths.config, text, { mode: 0o600 });
  if (!written.ok) return problem(503, formatErrorForResponse(written.error), { reason: "not-written" });
  state.documents.add({ text, atMs: host.clock.nowMs(), requester, origin });
  const started = await bootstrap.startUnlessRunning();
  if (started.ok) return undefined;
  return problem(
    503,
    `the document was saved, but bootstrap failed to start: ${formatErrorForResponse(started.error)}`,
    {
      reason: "bootstrap",
    },
  );
}
