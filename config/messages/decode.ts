import { formatNameList } from "../../lib/core/name-list.ts";
import { NOT_UTF8 } from "../../lib/core/text.ts";
import { truncateYamlKey } from "../path.ts";
import { valueTypeHints } from "./kinds.ts";
import { asWarningIf, joinWithOr, problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const emptyValueHint = "set a value (check for an unset template variable), or remove the line";

/**
 * Messages about YAML syntax and value types. The YAML parser's own messages are never shown, because they can quote
 * secrets.
 */
export const yamlErrorMessages = {
  /** `code` is the system's error code, such as ENOENT or EISDIR. */
  unreadable: (code: string): ValidationProblem => {
    if (code === "ENOENT") return problem("unreadable", "file not found", "check the path");
    if (code === "EISDIR")
      return problem("unreadable", "the path is a directory, not a file", "specify a file in the directory");
    return problem("unreadable", `failed to read the file (${code})`, "check the file's type and permissions");
  },
  tooLarge: (): ValidationProblem =>
    problem("not-yaml", "the document is larger than 1 MiB", "move large manifests elsewhere, e.g. into a Helm chart"),
  halfCharacter: (code: "not-yaml" | "value" = "not-yaml"): ValidationProblem =>
    problem(
      code,
      "invalid Unicode character (a lone surrogate)",
      "write the complete character; half of a surrogate pair cannot be saved as UTF-8",
    ),
  nul: (): ValidationProblem =>
    problem("not-yaml", "the document contains a NUL byte", "remove the byte and save the file as plain text"),
  encrypted: (reason: string, hint: string): ValidationProblem => problem("encrypted-file", `the file ${reason}`, hint),
  notUtf8: (): ValidationProblem => problem("encoding", NOT_UTF8.message, NOT_UTF8.hint),
  tab: (): ValidationProblem => problem("not-yaml", "a tab is used for indentation", "indent with spaces"),
  directive: (): ValidationProblem =>
    problem(
      "not-yaml",
      "YAML directives (%YAML, %TAG) are not supported",
      "remove the line; the document is always parsed as YAML 1.2",
    ),
  secondDocument: (): ValidationProblem =>
    problem(
      "not-yaml",
      "the file contains more than one YAML document",
      "a file describes one node: remove the --- and everything after it",
    ),
  aliasWithoutAnchor: (): ValidationProblem =>
    problem(
      "not-yaml",
      "an alias (*name) refers to an undefined anchor",
      "define &name above it, or quote values that start with *",
    ),
  aliasBomb: (): ValidationProblem =>
    problem("not-yaml", "aliases expand to more than 10,000 values", "write the values out instead of using aliases"),
  aliasesTooLarge: (): ValidationProblem =>
    problem(
      "not-yaml",
      "aliases expand to more than 4 MiB",
      "use fewer aliases of large values; in a cluster file, move shared values to all, controllers or workers",
    ),
  indentationTooLarge: (): ValidationProblem =>
    problem("not-yaml", "multi-line values need more than 4 MiB of indentation", "use fewer lines, or less nesting"),
  manifestAliasesTooLarge: (): ValidationProblem =>
    problem(
      "value",
      "aliases expand to more than 4 MiB or 50 times the manifest's size",
      "use fewer aliases of large values",
    ),
  manifestAliasBomb: (): ValidationProblem =>
    problem("value", "aliases expand to too many values", "write the values out instead of using aliases"),
  tooDeep: (code: "not-yaml" | "value" = "not-yaml"): ValidationProblem =>
    problem(code, "values are nested more than 100 levels deep", "reduce the nesting"),
  syntax: (code: string): ValidationProblem => {
    const [message, hint] = SYNTAX[code] ?? ["invalid YAML syntax"];
    return problem("not-yaml", message, hint);
  },
  moreProblems: (count: number): ValidationProblem =>
    problem(
      "more-problems",
      `and ${count} more findings, which are not shown`,
      "fix the findings above, then validate again",
    ),
  emptyDocument: (): ValidationProblem =>
    problem(
      "no-configuration",
      "no corium configuration in this document: it is empty",
      "the smallest valid document is: role: single",
    ),
  notAMap: (kind: string): ValidationProblem =>
    problem(
      "no-configuration",
      `no corium configuration in this document: it is ${kind}, not a map`,
      "the smallest valid document is: role: single",
    ),
  noConfiguration: (key: string | undefined, known: string | undefined): ValidationProblem =>
    problem(
      "no-configuration",
      "no corium configuration in this document",
      known === undefined
        ? "put the configuration under a top-level corium: key, or write its fields (role, cluster, …) at the top level"
        : `did you mean ${quoteUserText(known)} instead of ${quoteUserText(truncateYamlKey(key ?? ""))}?`,
    ),
  coriumNotAMap: (kind: string): ValidationProblem =>
    problem("type", `corium: must be a map, got ${kind}`, "indent its fields below it, or write corium: {}"),
  coriumTwice: (line: number): ValidationProblem =>
    problem("duplicate-key", `duplicate key corium: (first defined on line ${line})`, "merge the two blocks"),
  foreignKeys: (keys: readonly string[]): ValidationProblem => {
    const shown = formatNameList(keys.map(truncateYamlKey), 8);
    return problem(
      "foreign-keys",
      `keys outside corium: are ignored (no cloud-init in this image): ${shown}`,
      "put all settings under the corium: key; set the host name with node.name",
    );
  },
  duplicateKey: (line: number): ValidationProblem =>
    problem("duplicate-key", `duplicate key, first defined on line ${line}`, "keep one of them"),
  nonStringKey: (): ValidationProblem => problem("type", "a key must be a string", "quote the key"),
  template: (): ValidationProblem =>
    problem("template", "expected a value, got a template placeholder", valueTypeHints.template),
  tag: (): ValidationProblem => problem("type", "unknown YAML tag (!name)", "quote values that start with !"),
  /** Pass `key` as undefined if it might be a secret. */
  unknownKey: (
    key: string | undefined,
    near: string | undefined,
    known: readonly string[],
    owner: string | undefined,
  ): ValidationProblem => {
    const hint =
      key === "<<"
        ? "to merge maps, write one unquoted << with a map or a list of maps, as in <<: [*a, *b]"
        : near !== undefined
          ? `did you mean ${quoteUserText(near)}?`
          : owner !== undefined
            ? owner
            : `valid keys here: ${known.join(", ")}`;
    const shown =
      key === undefined
        ? "unknown key (not shown, because it may be a secret)"
        : `unknown key ${quoteUserText(truncateYamlKey(key))}`;
    return problem("unknown-key", shown, hint);
  },
  valuelessBlock: (key: string): ValidationProblem =>
    problem(
      "no-value",
      `${key} has no value`,
      `indent its fields below it, write ${key}: {} for its defaults, or remove the line`,
    ),
  valueless: (key: string, effect: "refused" | "lost" | "ignored"): ValidationProblem =>
    effect === "refused"
      ? problem(
          "missing",
          `${key} has no value, and ignoring the key would make the document less restrictive`,
          emptyValueHint,
        )
      : asWarningIf(
          effect === "ignored",
          problem("no-value", `${key} has no value${effect === "ignored" ? " and is ignored" : ""}`, emptyValueHint),
        ),
  missing: (what: string): ValidationProblem => problem("missing", `${what} is required`, `add the field: ${what}: …`),
  noValue: (what: string): ValidationProblem =>
    problem(
      "missing",
      `${what} is required, but has no value`,
      "write its value after the colon, or indented below it",
    ),
  wrongType: (wanted: string, got: string, hint?: string): ValidationProblem =>
    problem("type", `expected ${wanted}, got ${got}`, hint),
  notOneOf: (values: readonly (string | number)[], got: string, near: string | undefined): ValidationProblem =>
    problem(
      "value",
      `expected ${joinWithOr(values)}, got ${got}`,
      near === undefined ? undefined : `did you mean ${near}?`,
    ),
  numberForm: (source: string, value: number): ValidationProblem =>
    problem("number-form", `${quoteUserText(source)} is parsed as ${value}`, `write ${value}`),
};

const SYNTAX: Readonly<Record<string, readonly [message: string, hint?: string]>> = {
  BAD_ALIAS: ["malformed alias (*name)", "quote values that start with *"],
  BAD_COLLECTION_TYPE: ["a YAML tag does not match the type of its value"],
  BAD_DQ_ESCAPE: [
    "invalid escape sequence in a double-quoted string",
    "use single quotes, or write \\\\ for a backslash",
  ],
  BAD_INDENT: ["the indentation does not match the lines above", "start all keys of a map in the same column"],
  BAD_PROP_ORDER: ["an anchor or tag is misplaced; it must come directly before its value"],
  BAD_SCALAR_START: ["an unquoted value cannot start with this character", "quote the value"],
  BLOCK_AS_IMPLICIT_KEY: [
    "found a value where a key was expected",
    "check the indentation, or quote the value if it contains a colon",
  ],
  BLOCK_IN_FLOW: ["a block value is not allowed inside brackets"],
  COMMENT_SPACE: ["a comment needs a space before its #"],
  OPEN_BRACKET: [
    "a bracket is not closed, or a line inside the brackets is not indented",
    "add the closing ] or }, and indent the lines inside the brackets more than their key",
  ],
  OPEN_QUOTE: [
    "the quote that starts here is not closed",
    "add the closing quote; if the string has several lines, indent them more than its key",
  ],
  UNQUOTED_IPV6: [
    "YAML reads the brackets of this IPv6 address as a list",
    'quote the address with its port, as in "[2001:db8::1]:7443"',
  ],
  IMPOSSIBLE: ["invalid YAML syntax"],
  KEY_OVER_1024_CHARS: ["a key is longer than 1024 characters"],
  MISSING_CHAR: [
    "a quote, bracket or colon is missing",
    "check that quotes and brackets are closed and keys end in a colon",
  ],
  MULTILINE_IMPLICIT_KEY: ["a key spans multiple lines", "check quotes and indentation"],
  MULTIPLE_ANCHORS: ["a value has two anchors"],
  MULTIPLE_DOCS: ["the file contains more than one YAML document"],
  MULTIPLE_TAGS: ["a value has two tags"],
  TAG_RESOLVE_FAILED: ["unknown YAML tag", "quote values that start with !"],
  UNEXPECTED_TOKEN: ["invalid YAML syntax: unexpected token", "check indentation and quotes"],
  BAD_DIRECTIVE: ["YAML directives are not supported", "remove the line"],
};
