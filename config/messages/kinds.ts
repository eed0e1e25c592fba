import { quoteUserText } from "./codes.ts";

/** Names of value types, for use in "expected …, got …" messages. */
export const valueTypeNames = {
  map: "a map",
  list: "a list",
  record: "a map",
  text: "a string",
  number: "an integer",
  boolean: "true or false",
  anything: "another value",
  nothing: "nothing",
  oneOfNumbers: (values: readonly (string | number)[]): string => `a number (${values.join(", ")})`,
  oneOfTexts: (values: readonly (string | number)[]): string => `a string (${values.join(", ")})`,
  /** Names only the type, because the value might be a secret. */
  some: (type: string): string => `a ${type}`,
  theText: (text: string): string => `the string ${quoteUserText(text)}`,
  the: (type: string, source: string): string => `the ${type} ${source}`,
};

/** Hints for fixing a value of the wrong type. */
export const valueTypeHints = {
  listEntries: 'start each entry with "- "',
  emptyEntry: "give the entry a value (check for an unset template variable), or remove it",
  list: "write a list: [one, two]",
  noListEntries: 'write "key: value" lines without "- "',
  indent: "write the fields on indented lines below the key",
  indentFields: (firstField: string): string =>
    `write the fields on indented lines below the key, such as ${firstField}: …`,
  listEntryFields: (firstField: string): string => `write each entry with its fields, such as { ${firstField}: … }`,
  notASwitch: "this field is not a switch: write one of its values, or remove it",
  unquote: "remove the quotes",
  quote: "quote the value",
  colonInText:
    'YAML reads an unquoted value with ": " in it, or ":" at its end, as a map: put the whole value in quotes',
  blockText: "to write several lines as one string, put | after the key",
  oldBoolean: (value: boolean): string => `only YAML 1.1 reads this as a boolean: write ${value}`,
  oldNumber: "only YAML 1.1 reads this as a number: use plain decimal digits",
  quoteText: (source: string): string => `quote the value: ${quoteUserText(source)}`,
  beyondQuotes: (fix = "correct the value"): string => `${fix}; quotes alone are not enough`,
  addUnit: (example: string): string => `add a unit, as in ${example}`,
  below: (key: string, owner: string): string =>
    `${key} is a field of ${owner}: above; indent the line if it belongs there`,
  invisible: (code: number, column: number): string => {
    const name = [0xa0, 0x202f].includes(code) ? "a no-break space" : "an invisible character";
    const shown = code.toString(16).toUpperCase().padStart(4, "0");
    return `column ${column} of this line has ${name} (U+${shown}): remove it, or replace it with a plain space`;
  },
  fence: (mark: string): string =>
    `remove the lines with ${mark}: they are Markdown code fences that were pasted with the text`,
  template: "this is an unrendered template placeholder: render the template first, or write the value",
  ofK0s: (key: string): string =>
    `put charts in addons, and other ${key} settings from k0s.yaml under k0s.patch${key === "spec" ? "" : ".spec"}`,
  topLevel: (key: string): string => `${key} belongs at the top level of the document: check its indentation`,
};
