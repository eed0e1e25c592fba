import { type Asked, askedOf } from "../../supervisor/server/asked.ts";

export function asked(method: string, target: string, headers: Readonly<Record<string, string>> = {}): Asked {
  const head = askedOf(method, target, Object.entries(headers).flat());
  if (head === undefined) throw new Error(`${target} is no target of a request`);
  return head;
}
