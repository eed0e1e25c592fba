/** Prints API responses in the selected output format: text for people, the JSON verbatim, or the same data as YAML. */
import { stringify } from "yaml";
import type { Context } from "../cli/context.ts";
import type { ApiAnswer } from "./client.ts";
import { jsonPrintable, printable, printableValue } from "../output/printable.ts";

/** Prints an API response. `toText` receives the parsed body and is called only for text output. */
export function printAnswer<T>(context: Context, response: ApiAnswer, toText: (body: T) => string): void {
  if (context.output === "json") context.io.out(`${jsonPrintable(response.body.trimEnd())}\n`);
  else if (context.output === "yaml") context.io.out(stringify(printableValue(response.json), { lineWidth: 0 }));
  else context.io.out(toText(response.json as T));
}

/** Prints one line of an NDJSON stream in the selected output format. */
export function printLine<T>(context: Context, line: string, toText: (row: T) => string): void {
  if (context.output === "json") {
    context.io.out(`${jsonPrintable(line)}\n`);
    return;
  }
  let row: unknown;
  try {
    row = JSON.parse(line);
  } catch {
    context.io.out(`${printable(line)}\n`);
    return;
  }
  if (context.output === "yaml") context.io.out(`---\n${stringify(printableValue(row), { lineWidth: 0 })}`);
  else context.io.out(toText(row as T));
}

/**
 * Prints a value that cctl assembled itself, for example from several nodes' responses. Must not be called for text
 * output.
 */
export function printValue(context: Context, value: unknown): void {
  context.io.out(
    context.output === "json"
      ? `${jsonPrintable(JSON.stringify(value))}\n`
      : stringify(printableValue(value), { lineWidth: 0 }),
  );
}
