/** Resolves the proxy and registry passwords for an apply. */
import type { Document } from "../config/document.ts";
import type { FieldChange } from "../api/wire.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { Secret } from "../lib/core/secret.ts";
import { resolveSecrets } from "../provision/first-boot/read-inputs.ts";
import { isPasswordFieldChanged, listOutboundPasswordFields } from "../render/outbound/passwords.ts";
import { readOutboundPassword } from "../provision/outbound/read.ts";

/** Adds the node's stored copy of each proxy or registry password that comes from a source and is not in `known`. */
export async function loadStoredOutboundPasswords(
  host: Host,
  document: Document,
  known: ReadonlyMap<string, Secret>,
): Promise<ReadonlyMap<string, Secret>> {
  const secrets = new Map(known);
  for (const { path, source } of listOutboundPasswordFields(document)) {
    const stored = source === undefined || known.has(path) ? undefined : await readOutboundPassword(host, path);
    if (stored !== undefined) secrets.set(path, stored);
  }
  return secrets;
}

/**
 * Adds the stored proxy and registry passwords to `known`, but fetches from its source any password that `fields`
 * changes or that the node has lost.
 */
export async function resolveOutboundPasswords(
  { host, report }: { readonly host: Host; readonly report: (message: string) => void },
  proposal: Document,
  fields: readonly FieldChange[],
  known: ReadonlyMap<string, Secret>,
): Promise<Result<ReadonlyMap<string, Secret>, AppError>> {
  const stored = await loadStoredOutboundPasswords(host, proposal, known);
  const wanted = listOutboundPasswordFields(proposal).flatMap(({ path, source }) =>
    source !== undefined && !known.has(path) && (!stored.has(path) || isPasswordFieldChanged(fields, path))
      ? [{ path, source }]
      : [],
  );
  const fetched = await resolveSecrets(host, wanted, { report, document: proposal });
  return fetched.ok ? ok(new Map([...stored, ...fetched.value])) : fetched;
}
