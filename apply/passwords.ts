/** The passwords of proxy and registries in an apply: which of them are other ones, and where each comes from. */
import type { Document } from "../config/document.ts";
import type { FieldChange } from "../contract/wire.ts";
import type { AppError } from "../kit/app-error.ts";
import type { Host } from "../kit/ports.ts";
import { ok, type Result } from "../kit/result.ts";
import type { Secret } from "../kit/secret.ts";
import { resolveSecrets } from "../provision/gather.ts";
import { changesPassword, homeOf, passwordFields } from "../provision/outbound/passwords.ts";
import { readStoredPassword } from "../provision/outbound/read.ts";
import type { Baseline } from "../state/model.ts";
import { fingerprint } from "./fingerprint.ts";
import type { NewSecret } from "./plan.ts";

/** Files that hold another password than the node works with. One that is gone says nothing, and no server is asked. */
export async function changedPasswordFiles(
  host: Host,
  proposal: Document,
  { secretFingerprints, fingerprintKey }: Pick<Baseline, "secretFingerprints"> & { readonly fingerprintKey: string },
): Promise<readonly NewSecret[]> {
  const changes: NewSecret[] = [];
  for (const { path, source } of passwordFields(proposal)) {
    const old = secretFingerprints[path];
    if (old === undefined || source?.file === undefined) continue;
    const found = await resolveSecrets(host, [{ path, source: { file: source.file } }], { report: () => undefined });
    const password = found.ok ? found.value.get(path) : undefined;
    const now = password === undefined ? old : fingerprint(fingerprintKey, password.reveal());
    if (now !== old) changes.push({ field: path, usedIn: homeOf(path), change: { old, new: now } });
  }
  return changes;
}

/** Adds those that have a source, as the node works with them. */
export async function withStoredPasswords(
  host: Host,
  document: Document,
  known: ReadonlyMap<string, Secret>,
): Promise<ReadonlyMap<string, Secret>> {
  const secrets = new Map(known);
  for (const { path, source } of passwordFields(document)) {
    const stored = source === undefined ? undefined : await readStoredPassword(host, path);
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
    source !== undefined && (!stored.has(path) || changesPassword(fields, path)) ? [{ path, source }] : [],
  );
  const fetched = await resolveSecrets(host, wanted, { report, document: proposal });
  return fetched.ok ? ok(new Map([...stored, ...fetched.value])) : fetched;
}
