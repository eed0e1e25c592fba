/** The passwords of proxy and registries in an apply: where each comes from. */
import type { Document } from "../config/document.ts";
import type { FieldChange } from "../api/wire.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { Secret } from "../lib/core/secret.ts";
import { resolveSecrets } from "../provision/first-boot/gather.ts";
import { changesPassword, passwordFields } from "../provision/outbound/passwords.ts";
import { readStoredPassword } from "../provision/outbound/read.ts";

/** Adds those that have a source and are not known, as the node works with them. */
export async function withStoredPasswords(
  host: Host,
  document: Document,
  known: ReadonlyMap<string, Secret>,
): Promise<ReadonlyMap<string, Secret>> {
  const secrets = new Map(known);
  for (const { path, source } of passwordFields(document)) {
    const stored = source === undefined || known.has(path) ? undefined : await readStoredPassword(host, path);
    if (stored !== undefined) secrets.set(path, stored);
  }
  return secrets;
}

/** The same, but those that `fields` change, or that the node has lost, are fetched from their sources. */
export async function withPasswords(
  { host, report }: { readonly host: Host; readonly report: (message: string) => void },
  proposal: Document,
  fields: readonly FieldChange[],
  known: ReadonlyMap<string, Secret>,
): Promise<Result<ReadonlyMap<string, Secret>, AppError>> {
  const stored = await withStoredPasswords(host, proposal, known);
  const wanted = passwordFields(proposal).flatMap(({ path, source }) =>
    source !== undefined && !known.has(path) && (!stored.has(path) || changesPassword(fields, path))
      ? [{ path, source }]
      : [],
  );
  const fetched = await resolveSecrets(host, wanted, { report, document: proposal });
  return fetched.ok ? ok(new Map([...stored, ...fetched.value])) : fetched;
}
