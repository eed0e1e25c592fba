// needs: chromium
/**
 * Tests `cctl ui` in headless Chromium against the fake nodes of ui-site.ts. Each test continues from the state of the
 * previous one. `CORIUM_PICTURES=write bun test ./test/stories/ui.test.ts` regenerates the screenshots in docs/guides/web-ui.md.
 */
import { afterAll, afterEach, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type Browser, type Locator, type Page, chromium } from "playwright-core";
import { testNeeding } from "../runner/needs.ts";
import { type UiTestSite, type RunningUi, createUiTestSite } from "../support/ui.ts";
import { startScriptedSites } from "../support/scripted-sites.ts";
import { until } from "../../sandbox/until.ts";
import { controllerDocument, startUiTestNodes } from "./ui-site.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const DESKTOP = { width: 1280, height: 560 };
const PHONE = { width: 375, height: 600 };
const MARKUP = '<img src="/x" onerror="document.title=1"><b>bold</b>';
const ADDON =
  "addons:\n  - name: metallb\n    chart: oci://r.example.com/metallb\n    version: 0.14.9\n    namespace: lb\n";

const executablePath = Bun.which("chromium");
const test = (name: string, work: () => Promise<void>): void => testNeeding(["chromium"], name, work);

let site: UiTestSite;
let nodes: Awaited<ReturnType<typeof startUiTestNodes>>;
let ui: RunningUi;
let browser: Browser;
let page: Page;
const browserErrors: string[] = [];

beforeAll(async () => {
  if (executablePath === null) return;
  site = await createUiTestSite();
  nodes = await startUiTestNodes(site);
  ui = await site.ui();
  browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", "--disable-lcd-text"] });
  page = await browser.newPage({ viewport: DESKTOP });
  page.setDefaultTimeout(60_000);
  page.on("pageerror", ({ message }) => browserErrors.push(message));
  page.on("console", (message) => message.type() === "error" && browserErrors.push(message.text()));
});
afterEach(() => expect(browserErrors.splice(0)).toEqual([]));
afterAll(async () => {
  if (executablePath === null) return;
  await browser.close();
  await site.close();
});

const link = (name: string): Locator => page.getByRole("link", { name, exact: true });
const button = (name: string): Locator => page.getByRole("button", { name, exact: true });
const waitForText = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();
const focused = (target: Locator): Locator => target.and(page.locator(":focus"));
const rowOf = (text: string): Promise<string> => page.getByRole("row").filter({ hasText: text }).first().innerText();
const nextRefresh = (): Promise<unknown> => page.waitForResponse("**/call/overview");

async function tabTo(target: Locator, key = "Tab"): Promise<void> {
  await target.waitFor();
  for (let presses = 0; (await focused(target).count()) === 0; presses += 1) {
    if (presses === 30) throw new Error(`${key} does not lead to ${String(target)}`);
    await page.keyboard.press(key);
  }
}

async function press(target: Locator, key = "Tab"): Promise<void> {
  await tabTo(target, key);
  await page.keyboard.press("Enter");
}

/** Takes a screenshot, and checks that the page does not overflow horizontally. */
async function screenshot(
  name: string,
  viewport = DESKTOP,
  colorScheme: "light" | "dark" = "light",
  fullPage = true,
): Promise<void> {
  await page.setViewportSize(viewport);
  await page.emulateMedia({ colorScheme });
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(viewport.width);
  const shot = await page.screenshot({ fullPage });
  if (process.env["CORIUM_PICTURES"] === "write") {
    const small = await new Bun.Image(shot).png({ palette: true, compressionLevel: 9 }).bytes();
    await Bun.write(join(import.meta.dir, `../../docs/ui/${name}.png`), small);
  }
  await page.setViewportSize(DESKTOP);
}

test("the link file logs in, and the overview shows a row per node, a hint per fault and a summary", async () => {
  await page.goto(pathToFileURL(ui.file).href);
  await waitForText("Warning: shop-3 is not reporting a status, shop-2 needs attention.");
  expect([page.url(), await page.evaluate("document.cookie")]).toEqual([`${ui.origin}/`, ""]);
  expect(await rowOf("shop-1")).toMatch(/healthy.*in-sync.*v1\.36.*cpu 12.*holds 192\.0\.2\.100/s);
  expect(await rowOf("shop-1")).toContain(nodes.healthy.services.version);
  expect(await rowOf("shop-2")).toMatch(/degraded.*drifted/s);
  expect(await rowOf("shop-3")).toMatch(/unreachable.*refused the connection/s);
  expect(await page.getByLabel("Faults of shop", { exact: true }).innerText()).toMatch(
    /array data.*cctl disk replace shop-2 data --old S6PNNJ0X/s,
  );
  await page.setViewportSize(PHONE);
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(PHONE.width);
  await page.setViewportSize(DESKTOP);
});

test("a node's tabs show disk serials, the overlay, the virtual IP and the configuration diff", async () => {
  await link("shop-2: array data").click();
  await waitForText("S6PNNJ1A");
  expect(await rowOf("S6PNNJ0X")).toContain("failed");
  await screenshot("storage", DESKTOP, "dark");
  await link("Network").click();
  await waitForText("192.0.2.100, held by 52:54:00:00:00:01");
  expect(await page.locator("dl").first().innerText()).toMatch(/holder\s+shop-1/);
  expect(await rowOf("192.0.2.1:51820")).toMatch(/^shop-1.*up/s);
  await link("Configuration").click();
  await waitForText("+edited-by-hand");
  await link("All nodes").click();
});

test("an apply works by keyboard alone, from a finding through the plan and countdown to confirmation", async () => {
  const record = { machines: { "shop-1": { fingerprint: nodes.healthy.fingerprint } } };
  mkdirSync(join(site.home, ".corium/clusters"));
  writeFileSync(join(site.home, ".corium/clusters/shop.json"), JSON.stringify(record));
  const { keyboard } = page;
  const editor = page.getByLabel("Document");
  await press(link("shop-1"));
  await press(link("Apply"));
  await press(button("Load running document"));
  await until("it is loaded", async () => (await editor.inputValue()) !== "");
  await tabTo(editor);
  await keyboard.press("Control+End");
  await keyboard.type("adons: []");
  await press(button("Plan"));
  await press(button("line 8"));
  await keyboard.insertText(ADDON);
  await nextRefresh();
  await nextRefresh();
  expect(await focused(editor).inputValue()).toBe(controllerDocument("shop-1") + ADDON);
  await tabTo(page.getByLabel("Confirm within"));
  await keyboard.type("10m");
  await press(button("Plan"));
  await tabTo(page.getByLabel("Type shop-1 to apply the change"));
  await waitForText("restarts k0scontroller");
  await waitForText("A cluster file manages this node");
  await keyboard.type("shop-");
  expect(await button("Apply").isDisabled()).toBe(true);
  await keyboard.type("1");
  await screenshot("apply");
  await keyboard.press("Enter");
  await focused(page.getByLabel("Type shop-1 to confirm the change")).waitFor();
  await keyboard.type("shop");
  const timer = await page.getByRole("timer").innerText();
  expect(timer).toMatch(/^\d+:\d\d until rollback$/);
  await page.getByRole("timer").filter({ hasNotText: timer }).waitFor();
  expect(nodes.healthy.state.baseline.get()?.document.text).toBe(controllerDocument("shop-1"));
  await keyboard.type("-1\n");
  await waitForText("shop-1: confirmed: restarted k0scontroller");
  expect(nodes.healthy.state.baseline.get()?.document.text).toBe(controllerDocument("shop-1") + ADDON);
});

test("a typed draft survives switching tabs, and a file replaces it only after confirmation", async () => {
  const editor = page.getByLabel("Document");
  const open = (): Promise<void> =>
    page
      .getByLabel("Open a file")
      .setInputFiles({ name: "n.yaml", mimeType: "text/yaml", buffer: Buffer.from("a: 1") });
  await editor.fill("# typed");
  await link("Status").click();
  await link("Apply").click();
  await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog.dismiss()), open()]);
  expect(await editor.inputValue()).toBe("# typed");
  await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog.accept()), open()]);
  await until("the file stands there", async () => (await editor.inputValue()) === "a: 1");
});

test("logs and events stream live, and markup in them is shown as text", async () => {
  const { healthy, journal } = nodes;
  journal.write({ message: "there before" });
  await link("Logs").click();
  await waitForText("there before");
  journal.write(
    { message: `time="2026-01-31 12:00:00" level=warning msg="slow disk" component=etcd` },
    { message: MARKUP },
  );
  await waitForText(MARKUP);
  expect(await page.getByRole("log").innerText()).toMatch(/etcd\s+warning\s+slow disk/);
  expect(await page.locator("main img, [role=log] b").count()).toBe(0);
  await page.getByLabel("Filter").fill("ETCD");
  await waitForText("1 of 3 lines");
  await link("Events").click();
  healthy.state.events.add({ atMs: Date.now(), kind: "test", severity: "error", message: `${MARKUP}\u202e` });
  await waitForText(`${MARKUP}\\u202e`);
});

test("a hidden tab sends no requests and stops its feed", async () => {
  const hide = (isHidden: boolean): Promise<unknown> =>
    page.evaluate(`Object.defineProperty(document, "hidden", { value: ${isHidden}, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"))`);
  await Promise.all([page.waitForEvent("requestfailed", (request) => request.url().endsWith("/feed")), hide(true)]);
  const requests: string[] = [];
  page.on("request", (request) => requests.push(request.url()));
  // This is long enough for two polls from a visible page. A slow machine can only make the test pass, not fail.
  await Bun.sleep(2_500);
  expect(requests).toEqual([]);
  await Promise.all([nextRefresh(), page.waitForRequest("**/feed"), hide(false)]);
});

test("three faulty sites of fifty are visible without scrolling, on a desktop and on a phone", async () => {
  const names = Array.from({ length: 50 }, (_, at) => `shop-${String(at + 1).padStart(2, "0")}`);
  using shops = await startScriptedSites(names);
  const dir = join(site.home, "shops");
  await site.cctl("pki", "init", "--dir", dir);
  writeFileSync(join(dir, "config.yaml"), shops.nodeList);
  // The store must know the site of a node before that node goes down. `cctl nodes` gives a connection five seconds,
  // which a busy machine can exceed, because this process is also all 150 servers.
  await until("cctl nodes to reach every node", async () => {
    const { said } = await site.cctl("nodes", "--dir", dir);
    return said.match(/ shop-\d+ /g)?.length === 3 * names.length;
  });
  const { health, storage, config } = await nodes.degraded.services.status.node();
  shops.change(22, "pos-2", { health, storage, config });
  const problem = "the last run failed at 2026-01-31T03:00:00Z: no space left on device";
  shops.change(36, "pos-1", {
    health: { ...health, checks: [{ name: "backup", code: "backup-failed", ok: false, message: problem }] },
    backup: { schedule: "daily", problem },
  });
  shops.powerOff(47);
  await page.goto(pathToFileURL((await site.ui(["--no-open", "--dir", dir])).file).href);
  await waitForText(/^Warning: 3 nodes are not reporting a status, .* need attention\.$/);
  const faults = page.getByLabel(/^Faults of /);
  for (const viewport of [DESKTOP, PHONE]) {
    await page.setViewportSize(viewport);
    expect(await faults.allInnerTexts()).toEqual([
      expect.stringMatching(/^shop-48.*unreachable.*refused the connection.*2 more faults/s),
      expect.stringMatching(/^shop-23.*pos-2: array data/s),
      expect.stringMatching(/^shop-37.*pos-1: backup.*no space left/s),
    ]);
    const { y = NaN, height = NaN } = (await faults.last().boundingBox()) ?? {};
    expect(y + height).toBeLessThanOrEqual(viewport.height);
  }
  await screenshot("overview", { ...DESKTOP, height: 720 }, "light", false);
  await screenshot("phone", { ...PHONE, height: 812 }, "dark", false);
  const lines = page.getByLabel("Clusters").locator("summary");
  expect(await lines.count()).toBe(50);
  expect(await lines.nth(2).innerText()).toMatch(/^shop-37.*last backup none$/s);
  await press(lines.nth(3));
  await nextRefresh();
  await link("pos-1").click();
  await page.getByRole("heading", { name: "shop-01/pos-1" }).waitFor();
  await link("Volumes").click();
  expect(await rowOf("till/db")).toMatch(/3h\d+m ago.*paused.*copied/s);
  expect(await rowOf("till/new")).toContain("none");
});

test("a readonly certificate gets no Apply tab, and the page shows no verdict after cctl exits", async () => {
  const dir = join(site.home, "bob");
  await site.cctl("pki", "issue", "--to", dir, "--name", "bob", "--role", "readonly");
  const readonlyUi = await site.ui(["shop-1", "--no-open", "--dir", dir]);
  await page.goto(readonlyUi.origin);
  await waitForText("This browser is not logged in");
  await page.goto(pathToFileURL(readonlyUi.file).href);
  await waitForText("OK: shop-1 is healthy and in sync.");
  await link("shop-1").click();
  await waitForText(/^CPU$/);
  expect([await link("Apply").count(), await page.getByRole("button").allInnerTexts()]).toEqual([0, ["Refresh"]]);
  await readonlyUi.stop();
  await waitForText("has probably exited");
  expect(await page.getByRole("heading", { level: 1 }).innerText()).toContain("Status unknown");
  expect(browserErrors.splice(0).filter((text) => !text.startsWith("Failed to load resource"))).toEqual([]);
});
