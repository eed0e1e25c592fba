/** What a release's schema would refuse of the document that the node runs. */
import { z } from "zod";
import { bareDocumentSchema } from "../../config/json-schema.ts";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import { formatPath, type Path } from "../../config/path.ts";
import { shownPath } from "../../config/shown-key.ts";

type JsonSchema = Readonly<Record<string, unknown>>;

/** A later release may write what this one's zod can't read. Its trial judges the document then. */
function readSchema(schema: JsonSchema): z.ZodType {
  try {
    return z.fromJSONSchema(schema);
  } catch {
    return z.unknown();
  }
}

/** By path, what is wrong there. zod's sentences never repeat the value. */
function refusedBy(schema: JsonSchema, raw: unknown): ReadonlyMap<string, string> {
  const issues = readSchema(schema).safeParse(raw).error?.issues ?? [];
  const at = (path: readonly PropertyKey[]): string => formatPath(shownPath(path as Path));
  return new Map(
    issues.flatMap((issue): [string, string][] =>
      issue.code === "unrecognized_keys"
        ? issue.keys.map((key) => [at([...issue.path, key]), "it knows no such field"])
        : [[at(issue.path), issue.message.charAt(0).toLowerCase() + issue.message.slice(1)]],
    ),
  );
}

/**
 * One line for each field. A schema is stricter than the program, which also reads empty entries and other spellings: so what
 * the running release's own schema refuses as well does not count.
 */
export function documentRefusals(text: string, schema: JsonSchema): readonly string[] {
  const { raw, positionOf } = parseDocument(text, { nowMs: ANY_TIME });
  const refused = refusedBy(schema, raw);
  if (refused.size === 0) return [];
  const today = refusedBy(bareDocumentSchema(), raw);
  return [...refused]
    .filter(([path]) => !today.has(path))
    .map(([path, why]) => {
      const line = positionOf(path)?.line;
      return `${path}${line === undefined ? "" : ` (line ${line})`}: ${why}`;
    });
}
