/** A node does not know what it is called here: in the commands that it suggests it is NODE or ADDR. */
import { parseJson } from "../../lib/core/json.ts";

/** The lookbehind is for a sentence of the first release, in which NODE is another node. */
const PLACE = /(?<!that controller \(`)\b(cctl (?:--dir FOLDER )?(?:[a-z-]+ ){1,2})(?:NODE|ADDR)\b/g;
/** These can only be meant of the node that says them, and do not run without its name. */
const BARE = /`(cctl (?:services|operations|disks|events|diff|retry))`/g;

/** `name` is as it is typed. Other nodes are CONTROLLER or WORKER, and stay so. */
export const withOwnName = (text: string, name: string): string =>
  text
    .replace(PLACE, (_, command: string) => `${command}${name}`)
    .replace(BARE, (_, command: string) => `\`${command} ${name}\``);

/** The fields in which a node speaks. Documents, files and their differences are in others, and stay as they are. */
const SENTENCES = /^(error|failureReason|hint|message|problems?|reasons|renewal|warnings?)$/;

/** The same in the sentences of an answer. */
export function answerWithOwnName(value: unknown, name: string, field = ""): unknown {
  if (typeof value === "string") return SENTENCES.test(field) ? withOwnName(value, name) : value;
  if (Array.isArray(value)) return value.map((each) => answerWithOwnName(each, name, field));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, answerWithOwnName(inner, name, key)]));
}

/** The same in a line of NDJSON. */
export function lineWithOwnName(line: string, name: string): string {
  const value = line.includes("cctl ") ? parseJson(line) : undefined;
  return value === undefined ? line : JSON.stringify(answerWithOwnName(value, name));
}
