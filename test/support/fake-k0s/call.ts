/** One run of the fake k0s: its parsed arguments, and the forms of its output. */
import type { ExecRequest, ExecResult } from "../../../lib/core/ports.ts";
import type { FakeHost } from "../fake-host.ts";

export type K0sOutput = string | Partial<ExecResult>;
export type K0sCall = ReturnType<typeof parseK0sCall>;

export function parseK0sCall(request: ExecRequest & { readonly stdinText: string }, host: FakeHost) {
  const args = request.argv.slice(1);
  const flag = (name: string) => (args.includes(name) ? args[args.indexOf(name) + 1] : undefined);
  // These are the last two words of `kubectl VERB RESOURCE NAME`. The name is empty in a request for a list.
  const [, , resource = "", name = ""] = args;
  return { ...request, host, args, line: args.join(" "), flag, resource, name: name.startsWith("-") ? "" : name };
}

export const startsWithWords = ({ line }: K0sCall, words: string): boolean => `${line} `.startsWith(`${words} `);

export const k0sError = (message: string): Partial<ExecResult> => ({ exitCode: 1, stderr: `Error: ${message}\n` });

export const formatList = (items: readonly object[]): string => JSON.stringify({ kind: "List", items });

export const notFound = (resource: string, name: string): K0sOutput => ({
  exitCode: 1,
  stderr: `Error from server (NotFound): ${resource} "${name}" not found\n`,
});
