/** Finds the parts of the node's running document that another release's schema would reject. */
import { z } from "zod";
import { buildMinimalJsonSchema } from "../../config/json-schema.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { formatDocumentPath, type DocumentFieldPath } from "../../config/path.ts";
import { maskSecretKeysInPath } from "../../config/findings/displayed-keys.ts";
import { hasOldDefaults, listFieldsMisreadBy } from "../../config/old-defaults.ts";
import type { InstalledRelease } from "../../lib/bundle/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";

type JsonSchema = Readonly<Record<string, unknown>>;

/**
 * A later release may use schema features that this release's zod cannot read. In that case anything is accepted here,
 * and the trial boot validates the document.
 */
function readSchema(schema: JsonSchema): z.ZodType {
  try {
    return z.fromJSONSchema(schema);
  } catch {
    return z.unknown();
  }
}

/**
 * Returns the error messages keyed by field path. zod's messages never include the value, so they cannot leak a secret.
 */
function findSchemaErrors(schema: JsonSchema, raw: unknown): ReadonlyMap<string, string> {
  const issues = readSchema(schema).safeParse(raw).error?.issues ?? [];
  const formatIssuePath = (path: readonly PropertyKey[]): string =>
    formatDocumentPath(maskSecretKeysInPath(path as DocumentFieldPath));
  return new Map(
    issues.flatMap((issue): [string, string][] =>
      issue.code === "unrecognized_keys"
        ? issue.keys.map((key) => [formatIssuePath([...issue.path, key]), "unknown field in that release"])
        : [[formatIssuePath(issue.path), issue.message.charAt(0).toLowerCase() + issue.message.slice(1)]],
    ),
  );
}

/**
 * Returns one line for each rejected field. A JSON schema is stricter than the parser, which also accepts empty entries
 * and alternative spellings, so errors that the running release's own schema also reports are ignored.
 */
export function findDocumentErrorsUnderSchema(text: string, schema: JsonSchema): readonly string[] {
  const { raw, positionOf } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  const errors = findSchemaErrors(schema, raw);
  if (errors.size === 0) return [];
  const currentErrors = findSchemaErrors(buildMinimalJsonSchema(), raw);
  return [...errors]
    .filter(([path]) => !currentErrors.has(path))
    .map(([path, message]) => {
      const line = positionOf(path)?.line;
      return `${path}${line === undefined ? "" : ` (line ${line})`}: ${message}`;
    });
}

/** Fails if an older release would drop a default that the node relies on. Its schema does not show that. */
export function checkReleaseKeepsSettings(
  { baseline }: Pick<NodeStateStore, "baseline">,
  running: InstalledRelease,
  { version }: InstalledRelease,
): Result<void, AppError> {
  if (hasOldDefaults(running.version)) return ok(undefined);
  const fields = listFieldsMisreadBy(version, baseline.get()?.document.text ?? "", baseline.inherited());
  if (fields.length === 0) return ok(undefined);
  return fail("document", `release ${version} would refuse or misread ${fields.join(", ")} in this node's document`, {
    hint: 'stay on this release, or first apply a change with these fields as that release needs them; see "Before you roll back" in the changelog',
  });
}
