/** Prints API responses in the selected output format: text for people, the JSON verbatim, or the same data as YAML. */
import { stringify } from "yaml";
import type { CctlContext } from "../cli/context.ts";
import type { ApiResponse } from "./client.ts";
import { escapeControlCharsInJson, escapeControlChars, escapeControlCharsDeep } from "../output/printable.ts";

/** Prints an API response. `toText` receives the parsed body and is called only for text output. */
export function printResponse<T>(context: CctlContext, response: ApiResponse, toText: (body: T) => string): void {
  if (context.output === "json") context.io.out(`${escapeControlCharsInJson(response.body.trimEnd())}\n`);
  else if (context.output === "yaml")
    context.io.out(stringify(escapeControlCharsDeep(response.json), { lineWidth: 0 }));
  else context.io.out(toText(response.json as T));
}

/** Prints one line of an NDJSON stream in the selected output format. */
export function printNdjsonLine<T>(context: CctlContext, line: string, toText: (row: T) => string): void {
  if (context.output === "json") {
    context.io.out(`${escapeControlCharsInJson(line)}\n`);
    return;
  }
  let row: unknown;
  try {
    row = JSON.parse(line);
  } catch {
    context.io.out(`${escapeControlChars(line)}\n`);
    return;
  }
  if (context.output === "yaml") context.io.out(`---\n${stringify(escapeControlCharsDeep(row), { lineWidth: 0 })}`);
  else context.io.out(toText(row as T));
}

/**
 * Prints a value that cctl assembled itself, for example from several nodes' responses. Must not be called for text
 * output.
 */
export function printJsonOrYaml(context: CctlContext, value: unknown): void {
  context.io.out(
    context.output === "json"
      ? `${escapeControlCharsInJson(JSON.stringify(value))}\n`
      : stringify(escapeControlCharsDeep(value), { lineWidth: 0 }),
  );
}
