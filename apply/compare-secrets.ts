/** Compares an admin's secret files with those of a node in service. The result reveals nothing about either value. */
import type { SecretComparison } from "../api/config.ts";
import type { Document } from "../config/document.ts";
import { secretFilePath } from "../config/secrets/secret-files.ts";
import { fingerprintSecret } from "../diff/fingerprint.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { readSecretHistory } from "../provision/machine/secret-history.ts";
import { type RecordedSecrets, listFingerprintsInUse } from "./new-secrets.ts";

interface NodeSecrets extends RecordedSecrets {
  readonly running: Document | undefined;
  /** The CA that the node trusts, which `cctl pki rotate-ca` changes without writing the document's file. */
  readonly operatorCA: string | undefined;
}

export async function compareSecrets(
  host: Host,
  node: NodeSecrets,
  secrets: Readonly<Record<string, string>>,
): Promise<Result<Readonly<Record<string, SecretComparison>>, AppError>> {
  const results: Record<string, SecretComparison> = {};
  for (const [name, text] of Object.entries(secrets)) {
    const result = await compareSecret(host, node, name, text.trim());
    if (!result.ok) return result;
    results[name] = result.value;
  }
  return ok(results);
}

async function compareSecret(
  host: Host,
  node: NodeSecrets,
  name: string,
  text: string,
): Promise<Result<SecretComparison, AppError>> {
  const { running, fingerprintKey, operatorCA } = node;
  const history = await readSecretHistory(host, name);
  if (!history.ok) return history;
  const [path, stored] = [secretFilePath(name), history.value.current?.trim()];
  // A password that is rendered into other files may be in use although its own file has changed or is gone.
  const inUse = running === undefined ? [] : await listFingerprintsInUse(host, running, path, node);
  const isSame =
    inUse.length > 0
      ? inUse.every((fingerprint) => fingerprint === fingerprintSecret(fingerprintKey, text))
      : text === stored || (running?.api?.operatorCAFrom?.file === path && text === operatorCA?.trim());
  if (isSame) return ok("same");
  if (inUse.length === 0 && stored === undefined) return ok("missing");
  if (text === stored) return ok("stored");
  if (history.value.hadValue(text)) return ok("former");
  return ok(history.value.isComplete ? "new" : "different");
}
