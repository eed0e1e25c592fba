import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { createSocketApiCaller } from "./gather.ts";
import { type ApiDialogue, type ApiRequest, queryApi } from "./request.ts";

test("the response to a long request is empty if the console stops waiting for it", async () => {
  const directory = mkdtempSync(`${tmpdir()}/corium-console-`);
  const unix = `${directory}/api.sock`;
  const server = Bun.serve({ unix, fetch: () => Response.json({ status: "reconciled" }) });
  const apply = { method: "POST", path: "/v1/config", body: { document: "" }, isLong: true } as const;
  try {
    const patientCall = createSocketApiCaller(unix, () => new Promise(() => undefined));
    const impatientCall = createSocketApiCaller(unix, async () => undefined);
    expect(await patientCall(apply)).toEqual({ ok: true, json: { status: "reconciled" } });
    expect(await impatientCall(apply)).toEqual({ ok: true, json: {} });
  } finally {
    await server.stop(true);
    rmSync(directory, { recursive: true });
  }
});

// The compiler checks the rest of this file: it reports a directive above a line that has no error.
type Request = ApiRequest<"getNode" | "setTime">;

export const INVALID_REQUESTS: readonly Request[] = [
  // @ts-expect-error The path belongs to another operation.
  { method: "GET", path: "/v1/time" },
  // @ts-expect-error The body is missing.
  { method: "POST", path: "/v1/time" },
  // @ts-expect-error The time must be a string.
  { method: "POST", path: "/v1/time", body: { time: 0 } },
];

export function* readClock(): ApiDialogue<unknown> {
  // @ts-expect-error Only the response to getTime has this field.
  return (yield* queryApi({ method: "GET", path: "/v1/node" }, "")).synchronized;
}
