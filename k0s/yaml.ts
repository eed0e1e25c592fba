/**
 * Writes YAML for k0s and Helm. Both parse YAML 1.1 (sigs.k8s.io/yaml) while most other tools parse 1.2, so the output
 * means the same in both: every string is quoted or a literal block, ambiguous keys are quoted, and floats keep their
 * dot. Maps are sorted, so equal data gives equal bytes.
 */

/** Matches the characters that must be escaped: YAML 1.1's extra line breaks, non-characters and control characters. */
// oxlint-disable-next-line no-control-regex
const ESCAPED =
  /[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]|[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g;

/**
 * Matches keys that need no quotes. They must contain a letter other than e, because some YAML 1.1 parsers read `e0` as
 * a number.
 */
const PLAIN_KEY = /^(?=.*[A-DF-Za-df-z])[A-Za-z_][A-Za-z0-9_./-]*$/;
const NOT_PLAIN = /^(?:y|n|yes|no|on|off|true|false|null)$/i;

export function quoteYamlString(text: string): string {
  return JSON.stringify(text).replace(
    ESCAPED,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

const writeKey = (key: string): string => (PLAIN_KEY.test(key) && !NOT_PLAIN.test(key) ? key : quoteYamlString(key));

function writeNumber(value: number): string {
  if (Number.isNaN(value)) return ".nan";
  if (!Number.isFinite(value)) return value > 0 ? ".inf" : "-.inf";
  const text = Object.is(value, -0) ? "-0.0" : String(value);
  // 1e+21 is a string in YAML 1.1, whose floats need a dot.
  return /^-?\d+e/.test(text) ? text.replace("e", ".0e") : text;
}

/**
 * Returns true if the text can be a literal block, which keeps diffs readable. Only text that neither YAML version
 * would alter qualifies.
 */
function canBeBlock(text: string): boolean {
  if (!text.includes("\n") || !text.endsWith("\n") || text.endsWith("\n\n")) return false;
  if (text.startsWith("\n") || text.startsWith(" ")) return false;
  // oxlint-disable-next-line no-control-regex
  return !/[\u0000-\u0009\u000b-\u001f]|[ ]\n/.test(text) && text.search(ESCAPED) === -1;
}

const isScalar = (value: unknown): boolean => value === null || typeof value !== "object";

const isEmpty = (value: object): boolean => (Array.isArray(value) ? value : Object.keys(value)).length === 0;

const byCodeUnits = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

function writeScalar(value: unknown, indent: string): string {
  switch (typeof value) {
    case "string":
      return canBeBlock(value) ? `|\n${value.replace(/^(?=[^\n])/gm, indent).slice(0, -1)}` : quoteYamlString(value);
    case "number":
      return writeNumber(value);
    case "bigint":
    case "boolean":
      return String(value);
    default:
      return "null";
  }
}

/** Appends the indented lines of a non-empty map or list. */
function writeLines(value: object, indent: string, lines: string[]): void {
  const put = (head: string, item: unknown): void => {
    const deeper = `${indent}  `;
    if (isScalar(item)) lines.push(`${indent}${head} ${writeScalar(item, deeper)}`);
    else if (isEmpty(item as object)) lines.push(`${indent}${head} ${Array.isArray(item) ? "[]" : "{}"}`);
    else if (head === "-") {
      const first = lines.length;
      writeLines(item as object, deeper, lines);
      lines[first] = `${indent}- ${lines[first]?.slice(deeper.length) ?? ""}`;
    } else {
      lines.push(`${indent}${head}`);
      writeLines(item as object, deeper, lines);
    }
  };
  if (Array.isArray(value)) for (const item of value) put("-", item);
  else {
    const entries = Object.entries(value).filter(([, item]) => item !== undefined);
    for (const [key, item] of entries.toSorted(([a], [b]) => byCodeUnits(a, b))) put(`${writeKey(key)}:`, item);
  }
}

/**
 * Formats plain data as one YAML document that ends in a newline and means the same in YAML 1.1 and 1.2. Lists must not
 * contain undefined.
 */
export function formatPortableYaml(value: unknown): string {
  if (isScalar(value)) return `${writeScalar(value, "  ")}\n`;
  const object = value as object;
  if (isEmpty(object)) return Array.isArray(object) ? "[]\n" : "{}\n";
  const lines: string[] = [];
  writeLines(object, "", lines);
  return `${lines.join("\n")}\n`;
}
