/** Tests what each dialogue reports when its change fails, over a real Unix socket. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { Secret } from "../../lib/core/secret.ts";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import { startPowerDialogue } from "./action-dialogue.ts";
import { startAddressDialogue } from "./address-dialogue.ts";
import { startRaidStartDialogue } from "./array-dialogue.ts";
import type { Dialogue, DialogueInput } from "./dialogue.ts";
import { createSocketApiCaller } from "./gather.ts";
import { startInstallDialogue } from "./install-dialogue.ts";
import { startMovedOrCloneDialogue } from "./moved-or-clone-dialogue.ts";
import { startPreviousDocumentDialogue } from "./previous-dialogue.ts";
import { startSetTimeDialogue } from "./time-dialogue.ts";
import { startUnlockDialogue } from "./unlock-dialogue.ts";

const directory = mkdtempSync(`${tmpdir()}/corium-console-`);
afterAll(() => rmSync(directory, { recursive: true }));

/** Sends a change to a server that writes `reply` and closes the connection. Without a reply, there is no server. */
async function sendChange(reply?: string): Promise<DialogueInput> {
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

const disks = [{ path: "/dev/vda", ref: "/dev/vda", sizeBytes: 1, isAccepted: true, consent: "none", content: "" }];
const plan = { fields: [], restarted: [], consequences: [] };
const interfaces = [{ name: "eno1", kind: "physical" }];
/** Each row has the inputs that lead to the change, and whether a refusal proves that nothing was changed. */
const DIALOGUES: [string, (name: string) => Dialogue<unknown>, (string | DialogueInput)[], boolean][] = [
  ["power and retry", startPowerDialogue, ["r", "n1"], true],
  ["install", () => startInstallDialogue(new Secret("key", "")), [responseInput({ disks }), "1", "vda"], true],
  [
    "unlock",
    startUnlockDialogue,
    [responseInput({ storage: { volumes: [{ name: "v", state: "locked" }] } }), "key"],
    true,
  ],
  ["previous document", startPreviousDocumentDialogue, [responseInput({}), responseInput(plan), "n1"], true],
  ["address", (name) => startAddressDialogue(name, false), [responseInput({ interfaces }), "dhcp", "n1"], true],
  ["set time", startSetTimeDialogue, [responseInput({ now: "" }), "2026-01-31 12:00", "n1"], false],
  [
    "start array",
    startRaidStartDialogue,
    [responseInput({ arrays: [{ name: "a", explanation: [] }] }), "start a"],
    false,
  ],
  ["moved or clone", startMovedOrCloneDialogue, ["m", "moved n1"], false],
];

describe.each(DIALOGUES)("%s", (_, start, inputs, reportsNoChange) => {
  const advance = (response: DialogueInput) => playInputs(start("n1"), [...inputs, response]).last;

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
