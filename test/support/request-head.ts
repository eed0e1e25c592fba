import { type RequestHead, parseRequestHead } from "../../supervisor/server/request-head.ts";

export function createRequestHead(
  method: string,
  target: string,
  headers: Readonly<Record<string, string>> = {},
): RequestHead {
  const head = parseRequestHead(method, target, Object.entries(headers).flat());
  if (head === undefined) throw new Error(`${target} is no target of a request`);
  return head;
}
