/**
 * Inserts a node's local name into the cctl commands that it suggests. The node does not know that name, so it writes
 * NODE or ADDR.
 */
import { parseJson } from "../../lib/core/json.ts";

const NODE_PLACEHOLDER = /\b(cctl (?:--dir FOLDER )?(?:[a-z-]+ ){1,2})(?:NODE|ADDR)\b/g;
/** These commands always refer to the node that suggests them, and need its name to run. */
const COMMAND_WITHOUT_NODE = /`(cctl (?:services|operations|disk list|events|diff|retry))`/g;

/**
 * Replaces NODE or ADDR in suggested cctl commands with `name`. The placeholders CONTROLLER and WORKER mean other nodes
 * and are kept.
 */
export const fillNodeNamePlaceholders = (text: string, name: string): string =>
  text
    .replace(NODE_PLACEHOLDER, (_, command: string) => `${command}${name}`)
    .replace(COMMAND_WITHOUT_NODE, (_, command: string) => `\`${command} ${name}\``);

/**
 * The response fields that hold human-readable messages. Documents, files and diffs are in other fields, which must
 * stay unmodified.
 */
const MESSAGE_FIELDS = /^(error|failureReason|fix|hints?|message|problems?|reasons|renewal|summary|warnings?)$/;

/** Inserts the node's name into the suggested commands in all message fields of a response. */
export function fillNodeNameInResponse(value: unknown, name: string, field = ""): unknown {
  if (typeof value === "string") return MESSAGE_FIELDS.test(field) ? fillNodeNamePlaceholders(value, name) : value;
  if (Array.isArray(value)) return value.map((each) => fillNodeNameInResponse(each, name, field));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [key, fillNodeNameInResponse(inner, name, key)]),
  );
}

/** Inserts the node's name into the suggested commands in one line of NDJSON. */
export function fillNodeNameInJsonLine(line: string, name: string): string {
  const value = line.includes("cctl ") ? parseJson(line) : undefined;
  return value === undefined ? line : JSON.stringify(fillNodeNameInResponse(value, name));
}
