import type { Requester } from "../api/records.ts";

/** Describes who made a request, for events and the console. */
export function describeRequester(requester: Requester): string {
  if (requester.kind === "document") return "the node's own configuration";
  if (requester.kind !== "operator") return `somebody at the ${requester.kind === "console" ? "console" : "socket"}`;
  return requester.name === "" ? `who claimed it from ${requester.address}` : `operator ${requester.name}`;
}
