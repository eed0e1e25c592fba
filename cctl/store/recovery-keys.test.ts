import { expect, test } from "bun:test";
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { PinnedNode } from "./pins.ts";
import { listRecoveryKeys, retireRecoveryKeys, saveRecoveryKey } from "./recovery-keys.ts";

const NODE: PinnedNode = { address: "[fd00::1]:7443", fingerprint: `SHA256:${"/+".repeat(21)}A`, name: "shop" };

function createStore() {
  const host = fakeHost({ nowMs: Date.UTC(2026, 0, 31, 12) });
  const context = { ...host, store: { dir: "/store" } };
  const save = async (node: PinnedNode) => {
    const saved = await saveRecoveryKey(context, node, generateRecoveryKey(host.random));
    if (!saved.ok) throw new Error(saved.error.message);
    await host.clock.sleep(1000);
    return saved.value;
  };
  const listPaths = async (node: PinnedNode) => (await listRecoveryKeys(context, node)).keys.map(({ path }) => path);
  return { host, context, save, listPaths };
}

test("a key's file is private, holds only the key, and stays in the directory whatever the node's name", async () => {
  const { host, save } = createStore();
  const { path, key } = await save({ ...NODE, name: "../a b" });
  expect(path).toMatch(/^\/store\/recovery-keys\/\.\.-a-b_20260131T120000Z-[0-9a-f]{4}_[0-9a-f]{16}\.key$/);
  expect([host.node(path)?.mode, host.text(path)]).toEqual([0o600, key.reveal()]);
});

test("keys belong to a fingerprint and not to a name, and the newest comes first", async () => {
  const { save, listPaths } = createStore();
  const reinstalled = { ...NODE, fingerprint: `SHA256:${"A".repeat(43)}` };
  const [first, other, second] = [await save(NODE), await save(reinstalled), await save({ ...NODE, name: "a" })];
  expect(await listPaths(NODE)).toEqual([second.path, first.path]);
  expect(await listPaths(reinstalled)).toEqual([other.path]);
});

test("a damaged or world-readable file is reported and does not hide the others", async () => {
  const { host, context, save } = createStore();
  const [good, damaged, readable] = [await save(NODE), await save(NODE), await save(NODE)];
  host.put(damaged.path, "x", { mode: 0o600 });
  host.put(readable.path, readable.key.reveal(), { mode: 0o644 });
  expect(await listRecoveryKeys(context, NODE)).toMatchObject({
    keys: [{ path: good.path }],
    problems: [{ hint: `chmod 600 ${readable.path}` }, { message: `${damaged.path} is invalid` }],
  });
});

test("a retired key is no longer listed, but its file is kept", async () => {
  const { host, context, save, listPaths } = createStore();
  const old = await save(NODE);
  await retireRecoveryKeys(context, [old]);
  expect(await listPaths(NODE)).toEqual([]);
  expect(host.text(old.path.replace("keys/", "keys/replaced/"))).toBe(old.key.reveal());
});
