import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LARGEST_BUNDLE_BYTES } from "../../../lib/bundle/pieces.ts";
import { INBOX } from "../../upgrade/inbox.ts";
import { fakeApi, operator } from "../../../test/support/fake-api.ts";
import { bundleOf } from "../../../test/support/two-slots-tools.ts";
import { NEW, TwoSlots } from "../../../test/support/two-slots.ts";
import { until } from "../../../sandbox/until.ts";
import { createApi } from "../app.ts";
import { listenOnSocket } from "../listener.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const apiOf = (node: TwoSlots) => fakeApi({ state: node.state, upgrades: node.service() });

test.each([
  ["GET", "/v1/upgrade", undefined, "readonly"],
  ["POST", "/v1/upgrade/offer", { pieces: [[1, "0".repeat(32)]] }, "operator"],
  ["PUT", "/v1/upgrade/stage", undefined, "operator"],
  ["POST", "/v1/upgrade/stage", {}, "operator"],
  ["POST", "/v1/upgrade/stage", { url: "https://releases.example/b.raucb" }, "admin"],
  ["POST", "/v1/upgrade/apply", {}, "admin"],
  ["POST", "/v1/upgrade/rollback", {}, "admin"],
] as const)("%s %s %j needs %s", async (method, path, json, least) => {
  const { call } = await apiOf(new TwoSlots());
  const allowed: string[] = [];
  for (const role of ["readonly", "operator", "admin"] as const)
    if ((await call(method, path, { as: operator(role), json })).status !== 403) allowed.push(role);
  expect([allowed[0], allowed.at(-1)]).toEqual([least, "admin"]);
});

test.each([
  ["POST", "/v1/upgrade/stage", { url: "https://ann:s3cret@releases.example/b" }],
  ["POST", "/v1/upgrade/stage", { url: "file:///dev/zero?s3cret" }],
  ["POST", "/v1/upgrade/offer", { pieces: [[0, "x"]] }],
  ["POST", "/v1/upgrade/apply", { settleSeconds: 59 }],
  ["PUT", "/v1/upgrade/stage?offset=-1", undefined],
] as const)("%s %s %j is refused", async (method, path, json) => {
  const { status, text } = await (await apiOf(new TwoSlots())).call(method, path, { json });
  expect([status, text.includes("s3cret")]).toEqual([400, false]);
});

test.each(["dryRun=1", "dry-run=true"])("?%s started a real upgrade", async (query) => {
  const node = new TwoSlots();
  await node.stage(NEW);
  const { status } = await (await apiOf(node)).call("POST", `/v1/upgrade/apply?${query}`, { json: {} });
  expect([status, node.last()?.kind]).toEqual([400, "stage"]);
});

test("the journals of the trial and of RAUC could not be asked for", async () => {
  const { call, fake } = await fakeApi({ programs: { journalctl: () => "" } });
  for (const unit of ["corium-trial", "rauc.service"]) await call("GET", `/v1/logs?unit=${unit}`);
  expect(fake.calls.flatMap((each) => each.match(/--unit=\S+/g) ?? [])).toEqual(
    ["corium-trial@A", "corium-trial@B", "rauc"].map((unit) => `--unit=${unit}.service`),
  );
});

describe("a whole bundle through the real listener", () => {
  const folder = mkdtempSync(join(tmpdir(), "corium-upload-"));
  afterAll(() => rmSync(folder, { recursive: true }));
  /** More than is collected before a write. */
  const BUNDLE = bundleOf(NEW, {}, `payload${"x".repeat(5_000_000)}`);
  const PAUSE_MS = 1_500;

  interface Sending {
    readonly promised?: number;
    readonly parts: readonly Buffer[];
    readonly isBroken?: true;
    readonly node?: TwoSlots;
  }

  async function put({ promised = BUNDLE.length, parts, isBroken, node = new TwoSlots() }: Sending) {
    const path = join(folder, "api.sock");
    const { handle } = createApi((await apiOf(node)).services);
    const listener = await listenOnSocket({ path, handle, limits: { bodyMs: PAUSE_MS } });
    const socket = connect(path).on("error", () => {});
    const said: Buffer[] = [];
    socket.on("data", (chunk: Buffer) => said.push(chunk));
    socket.write(`PUT /v1/upgrade/stage HTTP/1.1\r\nhost: node\r\ncontent-length: ${promised}\r\n\r\n`);
    for (const [index, part] of parts.entries()) {
      if (index > 0) await Bun.sleep(PAUSE_MS / 10);
      await new Promise((resolve) => socket.write(part, resolve));
    }
    if (isBroken) socket.destroy();
    await until("an answer", async () => node.state.audit.last().length > 0 && (isBroken ?? said.length > 0));
    await until("the end of staging", async () => node.state.operations.running() === undefined);
    socket.destroy();
    await listener.close();
    return { status: Number(said[0]?.toString().slice(9, 12)), slot: node.disks.slots.B.root, node };
  }

  test("a sender may take longer in all than it may pause", async () => {
    const parts = Array.from({ length: 13 }, (_, at) => BUNDLE.subarray(at * 400_000, (at + 1) * 400_000));
    const { status, slot, node } = await put({ parts });
    expect([status, slot, BUNDLE.equals(node.host.node(INBOX)?.content ?? Buffer.of())]).toEqual([202, NEW, true]);
  });

  test("one that falls silent, breaks off, or has too much stages nothing, and keeps nobody out", async () => {
    const [node, parts] = [new TwoSlots(), [BUNDLE.subarray(0, -9)]];
    expect(await put({ parts })).toMatchObject({ status: 408, slot: undefined });
    expect(await put({ parts: [], promised: LARGEST_BUNDLE_BYTES + 1 })).toMatchObject({ status: 413 });
    expect((await put({ parts, isBroken: true, node })).slot).toBeUndefined();
    expect([await node.stage(NEW), node.disks.slots.B.root]).toEqual([undefined, NEW]);
  });

  test("a sender that was not through met a broken pipe instead of the refusal", async () => {
    const node = Object.assign(new TwoSlots(), { freeBytes: 0 });
    expect((await put({ parts: [BUNDLE], promised: 2 * BUNDLE.length, node })).status).toBe(409);
  });
});

test("the plans and releases that it answers with are as the OpenAPI page says", async () => {
  const node = new TwoSlots({ leastSleepMs: 60_000 });
  const ask = async (method: string, path: string) => (await (await apiOf(node)).call(method, path, { json: {} })).json;
  await node.stage(NEW);
  expect(await ask("GET", "/v1/upgrade")).toHaveProperty("target.state", "staged");
  expect(await ask("POST", "/v1/upgrade/apply?dryRun")).toHaveProperty("plan.to.version", NEW.version);
  await node.upgrade(NEW);
  expect(await ask("GET", "/v1/upgrade")).toHaveProperty("snapshots.length", 1);
  expect(await ask("POST", "/v1/upgrade/rollback?dryRun")).toHaveProperty("plan.from.version", NEW.version);
});
