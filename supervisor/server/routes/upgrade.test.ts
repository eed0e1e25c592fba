import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MAX_UPGRADE_BUNDLE_BYTES } from "../../../lib/bundle/chunks.ts";
import { INCOMING_BUNDLE_PATH } from "../../upgrade/inbox.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { buildFakeUpgradeBundle } from "../../../test/support/two-slots-tools.ts";
import { NEW_RELEASE, TwoSlotMachine } from "../../../test/support/two-slots.ts";
import { until } from "../../../sandbox/until.ts";
import { createApi } from "../app.ts";
import { listenOnSocket } from "../listener.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const apiOf = (node: TwoSlotMachine) => fakeApi({ state: node.state, upgrades: node.service() });

test.each([
  ["GET", "/v1/upgrade", undefined, "readonly"],
  ["POST", "/v1/upgrade/offer", { pieces: [[1, "0".repeat(32)]] }, "operator"],
  ["PUT", "/v1/upgrade/stage", undefined, "operator"],
  ["POST", "/v1/upgrade/stage", {}, "operator"],
  ["POST", "/v1/upgrade/stage", { url: "https://releases.example/b.raucb" }, "admin"],
  ["POST", "/v1/upgrade/apply", {}, "admin"],
  ["POST", "/v1/upgrade/rollback", {}, "admin"],
  ["POST", "/v1/upgrade/kernel-args", {}, "admin"],
] as const)("%s %s %j needs %s", async (method, path, json, minRole) => {
  const { call } = await apiOf(new TwoSlotMachine());
  const allowed: string[] = [];
  for (const role of ["readonly", "operator", "admin"] as const)
    if ((await call(method, path, { as: operatorCaller(role), json })).status !== 403) allowed.push(role);
  expect([allowed[0], allowed.at(-1)]).toEqual([minRole, "admin"]);
});

test.each([
  ["POST", "/v1/upgrade/stage", { url: "https://ann:s3cret@releases.example/b" }],
  ["POST", "/v1/upgrade/stage", { url: "file:///dev/zero?s3cret" }],
  ["POST", "/v1/upgrade/offer", { pieces: [[0, "x"]] }],
  ["POST", "/v1/upgrade/apply", { settleSeconds: 59 }],
  ["PUT", "/v1/upgrade/stage?offset=-1", undefined],
] as const)("%s %s %j is refused", async (method, path, json) => {
  const { status, text } = await (await apiOf(new TwoSlotMachine())).call(method, path, { json });
  expect([status, text.includes("s3cret")]).toEqual([400, false]);
});

test.each(["dryRun=1", "dry-run=true"])("refuses ?%s instead of starting an upgrade", async (query) => {
  const node = new TwoSlotMachine();
  await node.stage(NEW_RELEASE);
  const { status } = await (await apiOf(node)).call("POST", `/v1/upgrade/apply?${query}`, { json: {} });
  expect([status, node.last()?.kind]).toEqual([400, "stage"]);
});

test("serves the journals of the trial boot units and of RAUC", async () => {
  const { call, fake } = await fakeApi({ programs: { journalctl: () => "" } });
  for (const unit of ["corium-trial", "rauc.service"]) await call("GET", `/v1/logs?unit=${unit}`);
  expect(fake.calls.flatMap((each) => each.match(/--unit=\S+/g) ?? [])).toEqual(
    ["corium-trial@A", "corium-trial@B", "rauc"].map((unit) => `--unit=${unit}.service`),
  );
});

describe("a whole bundle through the real listener", () => {
  const directory = mkdtempSync(join(tmpdir(), "corium-upload-"));
  afterAll(() => rmSync(directory, { recursive: true }));
  /** The bundle is larger than one write batch. */
  const BUNDLE = buildFakeUpgradeBundle(NEW_RELEASE, {}, `payload${"x".repeat(5_000_000)}`);
  const PAUSE_MS = 1_500;

  interface UploadOptions {
    readonly promised?: number;
    readonly parts: readonly Buffer[];
    readonly isBroken?: true;
    readonly node?: TwoSlotMachine;
  }

  async function put({ promised = BUNDLE.length, parts, isBroken, node = new TwoSlotMachine() }: UploadOptions) {
    const path = join(directory, "api.sock");
    const { fetch: handle } = createApi((await apiOf(node)).services);
    const listener = await listenOnSocket({ path, handle, limits: { bodyMs: PAUSE_MS } });
    const socket = connect(path).on("error", () => {});
    const responseChunks: Buffer[] = [];
    socket.on("data", (chunk: Buffer) => responseChunks.push(chunk));
    socket.write(`PUT /v1/upgrade/stage HTTP/1.1\r\nhost: node\r\ncontent-length: ${promised}\r\n\r\n`);
    for (const [index, part] of parts.entries()) {
      if (index > 0) await Bun.sleep(PAUSE_MS / 10);
      await new Promise((resolve) => socket.write(part, resolve));
    }
    if (isBroken) socket.destroy();
    await until("an answer", async () => node.state.audit.last().length > 0 && (isBroken ?? responseChunks.length > 0));
    await until("the end of staging", async () => node.state.operations.running() === undefined);
    socket.destroy();
    await listener.close();
    return { status: Number(responseChunks[0]?.toString().slice(9, 12)), slot: node.disks.slots.B.root, node };
  }

  test("accepts an upload whose total time exceeds the idle timeout", async () => {
    const parts = Array.from({ length: 13 }, (_, at) => BUNDLE.subarray(at * 400_000, (at + 1) * 400_000));
    const { status, slot, node } = await put({ parts });
    expect([status, slot, BUNDLE.equals(node.host.node(INCOMING_BUNDLE_PATH)?.content ?? Buffer.of())]).toEqual([
      202,
      NEW_RELEASE,
      true,
    ]);
  });

  test("stages nothing from a stalled, aborted or oversized upload, and allows the next one", async () => {
    const [node, parts] = [new TwoSlotMachine(), [BUNDLE.subarray(0, -9)]];
    expect(await put({ parts })).toMatchObject({ status: 408, slot: undefined });
    expect(await put({ parts: [], promised: MAX_UPGRADE_BUNDLE_BYTES + 1 })).toMatchObject({ status: 413 });
    expect((await put({ parts, isBroken: true, node })).slot).toBeUndefined();
    expect([await node.stage(NEW_RELEASE), node.disks.slots.B.root]).toEqual([undefined, NEW_RELEASE]);
  });

  test("delivers a refusal to a client that is still uploading", async () => {
    const node = Object.assign(new TwoSlotMachine(), { freeBytes: 0 });
    expect((await put({ parts: [BUNDLE], promised: 2 * BUNDLE.length, node })).status).toBe(409);
  });
});

test("returns plans and releases that match the OpenAPI document", async () => {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000 });
  const request = async (method: string, path: string) =>
    (await (await apiOf(node)).call(method, path, { json: {} })).json;
  await node.stage(NEW_RELEASE);
  expect(await request("GET", "/v1/upgrade")).toHaveProperty("target.state", "staged");
  expect(await request("POST", "/v1/upgrade/apply?dryRun")).toHaveProperty("plan.to.version", NEW_RELEASE.version);
  await node.upgrade(NEW_RELEASE);
  expect(await request("GET", "/v1/upgrade")).toHaveProperty("snapshots.length", 1);
  expect(await request("POST", "/v1/upgrade/rollback?dryRun")).toHaveProperty("plan.from.version", NEW_RELEASE.version);
});
