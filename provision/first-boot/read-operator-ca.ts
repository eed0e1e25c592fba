/** Reads the operator CA that a document gives inline or by a source. */
import type { Document } from "../../config/document.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { resolveSecrets } from "./read-inputs.ts";

/** Returns the operator CA as unvalidated PEM, or undefined if the document has none. */
export async function resolveOperatorCa(
  host: Host,
  document: Document,
  signal?: AbortSignal,
): Promise<Result<string | undefined, AppError>> {
  const { api } = document;
  if (api?.operatorCA !== undefined) return ok(api.operatorCA);
  if (api?.operatorCAFrom === undefined) return ok(undefined);
  const path = "api.operatorCAFrom";
  const resolved = await resolveSecrets(host, [{ path, source: api.operatorCAFrom }], {
    report: () => {},
    document,
    ...(signal === undefined ? {} : { signal }),
  });
  if (!resolved.ok) return err(resolved.error);
  const value = resolved.value.get(path);
  return value === undefined ? fail("secret", `failed to fetch the secret for ${path}`) : ok(value.reveal());
}
