/**
 * Helpers for editing a document's YAML while preserving the untouched values exactly. Scalars such as `0400` and `no`
 * have a meaning for Helm and k0s that converting them to a number or boolean would lose. This module does no I/O.
 */
import { type Document as YamlDocument, isScalar, parseDocument, Scalar } from "yaml";
import { isStringInYaml11, parseYaml11Scalar } from "./yaml11.ts";

/** Parses YAML for editing, with every scalar kept as a string. */
export const parseEditableYaml = (text: string): YamlDocument =>
  parseDocument(text, { version: "1.2", schema: "failsafe", uniqueKeys: false });

/** Returns true for an empty value, `null` or `~`. Editable YAML keeps these as strings, like every other scalar. */
export const isNullYamlNode = (node: unknown): boolean =>
  isScalar(node) &&
  (node.value === null ||
    (node.type === "PLAIN" && typeof node.value === "string" && parseYaml11Scalar(node.value) === null));

/**
 * Converts plain data into values for insertion into a document from parseEditableYaml, quoting strings where needed.
 */
export function toEditableYamlValue(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(toEditableYamlValue);
  if (typeof value === "object" && value !== null) {
    const definedEntries = Object.entries(value).filter(([, item]) => item !== undefined);
    return Object.fromEntries(definedEntries.map(([key, item]) => [key, toEditableYamlValue(item)]));
  }
  const scalar = new Scalar(String(value));
  if (typeof value === "string" && !isStringInYaml11(value)) scalar.type = Scalar.QUOTE_DOUBLE;
  return scalar;
}
