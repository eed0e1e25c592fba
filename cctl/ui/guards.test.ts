/**
 * Tests each security guard in docs/adr/0740-the-page.md against a `cctl ui` that the test starts. Checks that need a browser are in
 * test/stories/ui.test.ts.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import type { StoryNode } from "../../test/stories/story-node.ts";
import {
  type UiTestSession,
  type UiTestSite,
  type RunningUi,
  createUiTestSite,
  openUiSession,
} from "../../test/support/ui.ts";
import { until } from "../../sandbox/until.ts";
import { UI_SESSION_KEY_HEADER } from "./model.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

let site: UiTestSite;
let node: StoryNode;
let other: StoryNode;
let ui: RunningUi;
let session: UiTestSession;

beforeAll(async () => {
  site = await createUiTestSite();
  node = await site.addNode("n1");
  other = await site.addNode("n2");
  ui = await site.ui(["n1", "--no-open"]);
  session = await openUiSession(ui);
});
afterAll(() => site.close());

/** Sends a request and returns its HTTP status. It always goes to the test's own server, whatever the headers say. */
const statusOf = (method: string, path: string, headers: Record<string, string>, body = ""): Promise<number> =>
  new Promise((resolve, reject) => {
    request(ui.origin, { method, path, headers, agent: false }, (response) =>
      resolve(response.resume().statusCode ?? 0),
    )
      .on("error", reject)
      .end(body);
  });

const overviewWith = (headers: Record<string, string>): Promise<number> =>
  statusOf("POST", "/call/overview", headers, '{"isUrgent":false}');

const redeemToken = (token: string): Promise<Response> =>
  fetch(`${ui.origin}/session`, { method: "POST", headers: { origin: ui.origin }, body: JSON.stringify(token) });

test("listens only on loopback", () => {
  const port = Number(new URL(ui.origin).port).toString(16).toUpperCase().padStart(4, "0");
  const tables = ["tcp", "tcp6"].map((name) => `/proc/net/${name}`).filter((file) => existsSync(file));
  const listening = tables.flatMap(
    (file) => readFileSync(file, "utf8").match(RegExp(`\\w+:${port}(?= \\S+ 0A )`, "g")) ?? [],
  );
  expect(listening).toEqual([`0100007F:${port}`]);
});

test("keeps the login link in a 0600 file, never in output or arguments, and removes it on exit", async () => {
  const argumentsFile = join(site.home, "arguments");
  for (const opener of ["xdg-open", "open"])
    writeFileSync(join(site.home, opener), `#!/bin/sh\necho "$@" >${argumentsFile}\n`, { mode: 0o755 });
  const own = await site.ui([], { PATH: site.home });
  const openerArguments = await until(
    "the opener is run",
    async () => existsSync(argumentsFile) && (readFileSync(argumentsFile, "utf8") || false),
  );
  expect(openerArguments).toBe(`${own.file}\n`);
  expect(statSync(own.file).mode & 0o777).toBe(0o600);
  expect(own.token()).toHaveLength(43);
  expect(own.said()).not.toContain(own.token());
  expect(await own.stop()).toBe(130);
  expect(existsSync(own.file)).toBe(false);
});

test("a token works once and sets an HttpOnly, SameSite=Strict cookie, and the file gets a new token", async () => {
  const token = ui.token();
  const first = await redeemToken(token);
  expect(first.headers.get("set-cookie")).toMatch(/^cctl-ui-\d+=[\w-]{43}; Path=\/; HttpOnly; SameSite=Strict$/);
  for (const refused of [await redeemToken(token), await redeemToken(""), await redeemToken("x".repeat(43))])
    expect([refused.status, refused.headers.get("set-cookie")]).toEqual([401, null]);
  expect(statSync(ui.file).mode & 0o777).toBe(0o600);
  expect((await redeemToken(ui.token())).status).toBe(200);
});

test("a session needs both the cookie, which every local port receives, and the key", async () => {
  const { origin, cookie, [UI_SESSION_KEY_HEADER]: key } = session.headers;
  expect(await overviewWith({ origin, cookie })).toBe(401);
  expect(await overviewWith({ origin, cookie, [UI_SESSION_KEY_HEADER]: cookie.split("=")[1] ?? "" })).toBe(401);
  expect(await overviewWith({ origin, [UI_SESSION_KEY_HEADER]: key })).toBe(401);
  expect(await statusOf("POST", "/feed", { origin, cookie })).toBe(401);
  const second = await openUiSession(await site.ui());
  expect(await overviewWith({ ...second.headers, origin })).toBe(401);
  expect(
    await overviewWith({ origin, cookie: `${second.headers.cookie}; ${cookie}`, [UI_SESSION_KEY_HEADER]: key }),
  ).toBe(200);
});

test("refuses any request with another Host header, even for the page", async () => {
  const { port } = new URL(ui.origin);
  for (const host of [`rebound.example:${port}`, `localhost:${port}`, "127.0.0.1"]) {
    expect([host, await statusOf("GET", "/", { host })]).toEqual([host, 403]);
    expect([host, await overviewWith({ ...session.headers, host })]).toEqual([host, 403]);
  }
});

test("refuses a call from another origin or port, or without an origin, and does not use up the token", async () => {
  const { origin: _, ...rest } = session.headers;
  expect(await overviewWith(rest)).toBe(403);
  for (const origin of ["null", "http://127.0.0.1:1", "http://site.example", `${ui.origin}.example`])
    expect([origin, await overviewWith({ ...rest, origin })]).toEqual([origin, 403]);
  const token = ui.token();
  expect(await statusOf("POST", "/session", { origin: "http://127.0.0.1:1" }, `"${token}"`)).toBe(403);
  expect(await statusOf("OPTIONS", "/call/overview", session.headers)).toBe(405);
  expect((await redeemToken(token)).status).toBe(200);
});

test("every response forbids framing, inline scripts and other sources", async () => {
  const responses = [await fetch(ui.origin), await fetch(`${ui.origin}/none`), await session.post("/call/none", {})];
  for (const { headers } of responses) {
    const policy = headers.get("content-security-policy")?.split("; ");
    for (const rule of ["default-src 'none'", "script-src 'self'", "connect-src 'self'", "frame-ancestors 'none'"])
      expect(policy).toContain(rule);
    expect([headers.get("x-content-type-options"), headers.get("cache-control")]).toEqual(["nosniff", "no-store"]);
  }
});

test("is not a proxy: it serves only its own calls, and only for the page's nodes", async () => {
  const status = async (path: string, body: unknown): Promise<number> => (await session.post(path, body)).status;
  expect(await statusOf("GET", "/v1/node", session.headers)).toBe(404);
  for (const path of ["/v1/lifecycle/reboot", "/call/reboot", "/call/constructor"])
    expect([path, await status(path, { node: node.address })]).toEqual([path, 404]);
  expect(await status("/call/units", { node: node.address })).toBe(200);
  expect(await status("/call/units", { node: other.address })).toBe(404);
  expect(await status("/call/units", { node: node.address, path: "/v1/kubeconfig" })).toBe(400);
  expect(await status("/call/view", { node: node.address, view: "../kubeconfig" })).toBe(400);
  expect(await status("/call/undo", { node: node.address, operation: ".." })).toBe(400);
  expect(await (await session.post("/feed", { node: node.address, of: "audit", unit: "" })).text()).toContain(
    "problem",
  );
});

test("refuses an oversized or non-JSON body with a message", async () => {
  const planRequest = { node: node.address, document: "#".repeat(3_000_000), confirmWithin: "", ownsPatch: false };
  await expect(session.call("plan", planRequest)).rejects.toThrow(
    "413: request too large: a document must be at most 1 MiB",
  );
  expect(await statusOf("POST", "/call/overview", session.headers, "{")).toBe(400);
});

test("reports startup errors with a hint, and keeps running if no browser opens", async () => {
  const runUi = async (...argv: string[]) => Object.values(await site.cctl("ui", "--no-open", ...argv));
  expect(await runUi("--port", "0x50")).toEqual([2, expect.stringContaining("expected a number from 1 to 65535")]);
  expect(await runUi("--port", new URL(ui.origin).port)).toEqual([1, expect.stringContaining("is already in use")]);
  expect(await runUi("n3")).toEqual([1, expect.stringContaining("n3")]);
  expect(await runUi("--dir", join(site.home, "empty"))).toEqual([2, expect.stringContaining("cctl enroll ADDR")]);
  const own = await site.ui([], { PATH: join(site.home, "empty") });
  await until("it says so", async () => own.said().includes("failed to start a browser"));
  expect((await fetch(own.origin)).status).toBe(200);
});
