/**
 * Tests returning to a previous document with cctl and with the console's `r` key. Both pass the same gate as any other
 * apply.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createApi } from "../../supervisor/server/app.ts";
import { type ApiListener, listenOnSocket } from "../../supervisor/server/listener.ts";
import { type DialogueRequestResult, advanceDialogue } from "../../supervisor/console/dialogue.ts";
import { startPreviousDocumentDialogue } from "../../supervisor/console/previous-dialogue.ts";
import type { ConsoleApiRequest } from "../../supervisor/console/request.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { parseTypedLine } from "../../supervisor/console/typed-line.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

// The node uses TLS, and virtual machines may be running on the same host.
setDefaultTimeout(60_000);

const BASE = "role: single\nnode: { name: node1 }\n";
const timer = (schedule: string): string =>
  `${BASE}upgrades: { automatic: download, source: { url: https://localhost/corium }, schedule: "${schedule}" }\n`;
const ADDON = `${BASE}addons:\n  - { name: ingress, chart: "oci://r.example.com/ingress", version: 1.2.3 }\n`;

let node: StoryNode;
let operator: FakeHost;
let directory: string;
let socket: ApiListener;

const cctl = (line: string, options: CctlRunOptions = {}): Promise<CctlResult> =>
  runCctl(operator, line.split(" "), options);
const running = (): string | undefined => node.state.baseline.get()?.document.text;

const apply = async (document: string): Promise<void> =>
  expect((await callApi({ method: "POST", path: "/v1/config", body: { document } })).ok).toBe(true);

beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  directory = mkdtempSync(join(tmpdir(), "corium-history-"));
  socket = await listenOnSocket({ path: join(directory, "api.sock"), handle: createApi(node.services).fetch });
  await cctl("pki init");
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name node1`);
  node.bootstrap(BASE);
});
afterEach(async () => {
  await socket.close();
  await node.close();
  rmSync(directory, { recursive: true });
});

test("keeps the last ten documents, and --previous shows its plan, prompts and swaps the last two", async () => {
  for (let hour = 1; hour <= 11; hour += 1) await apply(timer(`Mon ${String(hour).padStart(2, "0")}:00`));
  expect(node.state.documents.list()).toHaveLength(10);
  const [last, before] = [timer("Mon 11:00"), timer("Mon 10:00")];
  const declined = await cctl("apply node1 --previous", { answers: ["n"] });
  expect([declined.status, running()]).toEqual([1, last]);
  expect(declined.out).toContain('~ upgrades.schedule (host) "Mon 11:00" → "Mon 10:00"');
  expect((await cctl("apply node1 --previous", { answers: ["y"] })).status).toBe(0);
  expect(running()).toBe(before);
  expect((await cctl("apply node1 --previous --yes")).status).toBe(0);
  expect(running()).toBe(last);
});

test("--previous refuses to drop an add-on until it is uninstalled", async () => {
  await apply(ADDON);
  const refused = await cctl("apply node1 --previous --yes");
  expect([refused.status, running()]).toEqual([1, ADDON]);
  expect(refused.err).toContain("kubectl delete chart -n kube-system k0s-addon-chart-ingress");
  node.k0s.uninstalled.add("ingress");
  expect((await cctl("apply node1 --previous --yes")).status).toBe(0);
  expect(running()).toBe(BASE);
});

/** Runs the console dialog that the `r` key starts, and returns its output. */
async function typeAtConsole(...words: readonly string[]): Promise<string> {
  const remaining = [...words];
  const output: string[] = [];
  const dialogue = startPreviousDocumentDialogue("node1");
  let dialogStep = advanceDialogue(dialogue);
  for (;;) {
    output.push(...dialogStep.lines);
    const { isFinal, request } = dialogStep;
    if (isFinal === true) return output.join("\n");
    const input =
      request === undefined
        ? parseTypedLine(remaining.shift() ?? "q")
        : ({ kind: "answer", answer: await callApi(request) } as const);
    dialogStep = advanceDialogue(dialogue, input);
  }
}

async function callApi({ method, path, body, ifMatch }: ConsoleApiRequest): Promise<DialogueRequestResult> {
  const response = await fetch(`http://localhost${path}`, {
    unix: join(directory, "api.sock"),
    method,
    headers: { "content-type": "application/json", ...(ifMatch === undefined ? {} : { "If-Match": ifMatch }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const json = (await response.json()) as { readonly error?: string };
  return response.ok ? { ok: true, json } : { ok: false, lines: [json.error ?? ""] };
}

test("the console's r key passes the same gate and asks for confirmation", async () => {
  await apply(timer("Mon 03:00"));
  expect(await typeAtConsole("q")).toContain("upgrades");
  expect(await typeAtConsole("another name")).toContain('the input does not match "node1"');
  expect(running()).toBe(timer("Mon 03:00"));
  expect(await typeAtConsole("node1")).toContain("done: reconciled");
  expect(running()).toBe(BASE);

  await apply(ADDON);
  expect(await typeAtConsole("node1")).toContain("addons[ingress]");
  expect(running()).toBe(ADDON);
});
