/** Reads and writes the certificate ledger, the cctl store's file of issued and revoked certificates. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type CctlStore, acquireLockFile } from "./store.ts";
import { ledgerEntryFromPem } from "./revocation-entry.ts";
import type { CertificateLedgerEntry, CertificateLedger } from "./revocation-model.ts";

/** Reads the certificate ledger. A store created by an older cctl has none, which gives an empty, incomplete ledger. */
export async function readCertificateLedger(store: CctlStore): Promise<Result<CertificateLedger, AppError>> {
  const text = await store.readText("ledger");
  if (!text.ok) return text;
  if (text.value === undefined) return ok({ isWhole: false, certificates: [] });
  const ledger = parseJson(text.value.trim());
  if (isLedger(ledger)) return ok(ledger);
  return fail("store", `${store.path("ledger")} is not a valid certificate list`, {
    hint: "repair the file or move it away; nodes keep the revocations that they have received",
  });
}

/** Returns the ledger entry for this cctl store's own client certificate. */
export async function readOwnCertificateEntry(store: CctlStore): Promise<Result<CertificateLedgerEntry, AppError>> {
  const [ca, certificate] = [await store.readText("ca"), await store.readText("certificate")];
  if (!ca.ok) return ca;
  if (!certificate.ok) return certificate;
  const own = ledgerEntryFromPem(certificate.value ?? "", ca.value ?? "");
  if (own.ok) return own;
  return fail("not-authorised", `no CA with a matching client certificate found in ${store.dir}`, {
    hint: "run `cctl pki init` to create both, or `cctl pki issue` to issue a certificate from the existing CA",
  });
}

/** Updates the ledger under a lock, so that concurrent cctl processes do not lose each other's revocations. */
export async function updateCertificateLedger(
  { store, files, clock }: { readonly store: CctlStore } & Pick<Host, "files" | "clock">,
  change: (ledger: CertificateLedger) => CertificateLedger,
): Promise<Result<void, AppError>> {
  const lock = `${store.path("ledger")}.lock`;
  const locked = await acquireLockFile(files, lock, clock);
  if (!locked.ok) return locked;
  try {
    const ledger = await readCertificateLedger(store);
    return ledger.ok ? await store.write("ledger", `${JSON.stringify(change(ledger.value), undefined, 2)}\n`) : ledger;
  } finally {
    await files.remove(lock);
  }
}

const fieldsOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};

const isText = (value: unknown): boolean => typeof value === "string";

function isEntry(value: unknown): boolean {
  const { issuer, serial, name = "", role = "", expires = "", revoked = "", heardBy = [] } = fieldsOf(value);
  return Array.isArray(heardBy) && [issuer, serial, name, role, expires, revoked, ...heardBy].every(isText);
}

function isLedger(value: unknown): value is CertificateLedger {
  const { isWhole, certificates } = fieldsOf(value);
  return typeof isWhole === "boolean" && Array.isArray(certificates) && certificates.every(isEntry);
}
