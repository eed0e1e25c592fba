import { quoteUserText } from "./codes.ts";

/** Names of value types, for use in "wanted …, got …" messages. */
export const valueTypeNames = {
  map: "a map",
  list: "a list",
  record: "a map",
  text: "text",
  number: "a whole number",
  boolean: "true or false",
  anything: "another value",
  nothing: "nothing",
  oneOfNumbers: (values: readonly (string | number)[]): string => `a number (${values.join(", ")})`,
  oneOfTexts: (values: readonly (string | number)[]): string => `text (${values.join(", ")})`,
  /** Names only the type, because the value might be a secret. */
  some: (type: string): string => (type === "string" ? "text" : `a ${type}`),
  theText: (text: string): string => `the text ${quoteUserText(text)}`,
  the: (type: string, source: string): string => `the ${type} ${source}`,
};

/** Hints for fixing a value of the wrong type. */
export const valueTypeHints = {
  listEntries: 'start each entry with "- "',
  list: "write a list: [one, two]",
  noListEntries: 'write "key: value" lines without "- "',
  indent: "write its fields below it, indented",
  unquote: "take the quotes off",
  quote: "quote it",
  oldBoolean: (value: boolean): string => `only YAML 1.1 reads this as a boolean: write ${value}`,
  oldNumber: "only YAML 1.1 reads this as a number: write it in plain digits",
  /** `more` describes any other problem that the value would still have as a string. */
  quoteText: (source: string, more: string | undefined): string =>
    `quote it: ${quoteUserText(source)}${more === undefined ? "" : `; ${more}`}`,
  below: (key: string, owner: string): string => `indent it if it belongs to ${owner}: above, which has ${key}`,
  invisible: (code: number, column: number): string => {
    const name = [0xa0, 0x202f].includes(code) ? "a no-break space" : "an invisible character";
    const shown = code.toString(16).toUpperCase().padStart(4, "0");
    return `${name} (U+${shown}) stands in column ${column} of this line: put a plain space there, or nothing`;
  },
  fence: (mark: string): string => `take the lines with ${mark} out: they are of the page that this was copied from`,
  template: "a template that nobody has filled in stands here: render it first, or write the value",
  ofK0s: (key: string): string =>
    `charts belong into addons; what else k0s.yaml has as ${key} goes below k0s.patch${key === "spec" ? "" : ".spec"}`,
  topLevel: (key: string): string => `${key} belongs at the top level of the document: check its indentation`,
};
