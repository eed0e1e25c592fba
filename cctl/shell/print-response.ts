/** Prints API responses in the selected output format: text for people, the JSON verbatim, or the same data as YAML. */
import { stringify } from "yaml";
import { type AppError, findRefusal } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlCharsInJson, escapeControlChars, escapeControlCharsDeep } from "../output/printable.ts";

/** A response body, as the node sent it and parsed. */
export interface ResponseBody<Json = unknown> {
  readonly body: string;
  readonly json: Json;
}

const formatYaml = (value: unknown): string => stringify(escapeControlCharsDeep(value), { lineWidth: 0 });

/** Prints lines for people. JSON and YAML output leave them out. */
export function printIfText({ io, output }: CctlContext, text: string): void {
  if (output === "text" && text !== "") io.out(text);
}

/** Prints an API response. `toText` receives the parsed body and is called only for text output. */
export function printResponse<T>(context: CctlContext, response: ResponseBody<T>, toText: (body: T) => string): void {
  if (context.output === "text") context.io.out(toText(response.json));
  else printResponseUnlessText(context, response);
}

/** Prints an API response as JSON or YAML. Prints nothing for text output, which the command formats itself. */
export function printResponseUnlessText(context: CctlContext, { body, json }: ResponseBody): void {
  if (context.output === "json") context.io.out(`${escapeControlCharsInJson(body.trimEnd())}\n`);
  else if (context.output === "yaml" && body !== "") context.io.out(formatYaml(json ?? body));
}

/**
 * Prints the node's response behind an error as JSON or YAML. The YAML document has start and end markers, because the
 * command may print other documents before and after it.
 */
export function printRefusalUnlessText(context: CctlContext, error: AppError): void {
  const body = findRefusal(error);
  if (body === undefined) return;
  const json = parseJson(body);
  if (context.output === "yaml") context.io.out(`---\n${formatYaml(json ?? body)}...\n`);
  else printResponseUnlessText(context, { body, json });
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
  if (context.output === "yaml") context.io.out(`---\n${formatYaml(row)}`);
  else context.io.out(toText(row as T));
}

/**
 * Prints a value that cctl assembled itself, for example from several nodes' responses. Must not be called for text
 * output.
 */
export function printJsonOrYaml(context: CctlContext, value: unknown): void {
  context.io.out(
    context.output === "json" ? `${escapeControlCharsInJson(JSON.stringify(value))}\n` : formatYaml(value),
  );
}
