/** Tests what each dialogue reports when its change fails, over a real Unix socket. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { advancePowerOrRetryDialogue } from "./action-dialogue.ts";
import { advanceArrayDialogue } from "./array-dialogue.ts";
import type { DialogueInput } from "./dialogue.ts";
import { createSocketApiCaller } from "./gather.ts";
import { advanceInstallDialogue } from "./install-dialogue.ts";
import { advanceMovedOrCloneDialogue } from "./moved-or-clone-dialogue.ts";
import { advancePreviousDocumentDialogue } from "./previous-dialogue.ts";
import { advanceSetTimeDialogue } from "./time-dialogue.ts";
import { advanceUnlockDialogue } from "./unlock-dialogue.ts";

const directory = mkdtempSync(`${tmpdir()}/corium-console-`);
afterAll(() => rmSync(directory, { recursive: true }));

/** Sends a change to a server that writes `reply` and closes the connection. Without a reply, there is no server. */
async function sendChange(reply?: string): Promise<DialogueInput<never>> {
  const unix = `${mkdtempSync(`${directory}/`)}/api.sock`;
  const server =
    reply === undefined ? undefined : Bun.listen({ unix, socket: { data: (socket) => void socket.end(reply) } });
  const answer = await createSocketApiCaller(unix, Bun.sleep)({ method: "POST", path: "/v1/lifecycle/reboot" });
  server?.stop(true);
  if (answer.ok) throw new Error("the request succeeded");
  return { kind: "answer", answer };
}

const httpResponse = (status: number, body: string, length = body.length): string =>
  `HTTP/1.1 ${status} X\r\nContent-Length: ${length}\r\n\r\n${body}`;

const sent = { at: "sent", name: "n1", done: "done", request: { is: "moved" } } as const;
const DIALOGUES: readonly [string, (input: DialogueInput<never>) => { readonly lines: readonly string[] }, boolean][] =
  [
    ["power and retry", (input) => advancePowerOrRetryDialogue(sent, input), true],
    ["install", (input) => advanceInstallDialogue(sent, input), true],
    ["unlock", (input) => advanceUnlockDialogue(sent, input), true],
    ["previous document", (input) => advancePreviousDocumentDialogue(sent, input), true],
    ["set time", (input) => advanceSetTimeDialogue(sent, input), false],
    ["start array", (input) => advanceArrayDialogue(sent, input), false],
    ["moved or clone", (input) => advanceMovedOrCloneDialogue(sent, input), false],
  ];

describe.each(DIALOGUES)("%s", (_, advance, reportsNoChange) => {
  test.each([
    ["a closed connection", ""],
    ["a truncated response", httpResponse(200, "{", 50)],
    ["a server error", httpResponse(500, '{"error":"internal error"}')],
  ])("reports an unknown result and how to check it after %s", async (_failure, reply) => {
    expect(advance(await sendChange(reply)).lines.slice(1)).toEqual([
      "the result is unknown: the request may have run",
      expect.stringContaining("status screen"),
    ]);
  });

  test.each([
    ["a refusal", httpResponse(409, '{"error":"busy"}')],
    ["a failure to connect", undefined],
  ])("does not report an unknown result after %s", async (_failure, reply) => {
    expect(advance(await sendChange(reply)).lines.slice(1)).toEqual(reportsNoChange ? ["nothing was changed"] : []);
  });
});
