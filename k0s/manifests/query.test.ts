import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { fakeStacks } from "../../test/support/fake-k0s/stacks.ts";
import { waitForManifestStacks } from "./query.ts";

const FILE = "/var/lib/k0s/manifests/site/a.yaml";
const WIDGET = "widgets.example.org/v1 Widget";
const GOOD = "{apiVersion: v1, kind: ConfigMap, metadata: {name: good, namespace: shop}}\n";
const POOL = "{apiVersion: widgets.example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}\n";

async function writeStack(text: string, prepare: (stacks: ReturnType<typeof fakeStacks>) => void = () => undefined) {
  const stacks = fakeStacks();
  const k0s = fakeK0s({ isAlwaysUp: true, stacks });
  const fake = fakeHost({ programs: { k0s: k0s.program, journalctl: stacks.journalctl } });
  prepare(stacks);
  const sinceMs = fake.clock.nowMs();
  await fake.files.write(FILE, text, { mode: 0o600 });
  const messages: string[] = [];
  const report = (message: string): void => void messages.push(message);
  const wait = () => waitForManifestStacks({ host: fake, report }, { stacks: ["site"], sinceMs });
  return { stacks, fake, messages, wait, passedMs: () => fake.clock.nowMs() - sinceMs };
}

test("waits only seconds for manifests that the cluster accepts", async () => {
  const node = await writeStack(GOOD);
  expect(await node.wait()).toMatchObject({ ok: true });
  expect([...node.stacks.there.keys()]).toEqual(["ConfigMap/shop/good"]);
  expect(node.passedMs()).toBeLessThan(10_000);
});

test("finishes as soon as a later k0s retry succeeds", async () => {
  const node = await writeStack(`${GOOD}---\n${POOL}`, ({ refused }) => refused.set("Widget/shop/w", "not yet"));
  const { clock } = node.fake;
  const sleep = async (ms: number): Promise<void> => {
    await clock.sleep(ms);
    if (node.passedMs() >= 5_000) node.stacks.refused.clear();
  };
  const context = { host: { ...node.fake, clock: { ...clock, sleep } }, report: () => undefined };
  expect(await waitForManifestStacks(context, { stacks: ["site"], sinceMs: clock.nowMs() })).toMatchObject({
    ok: true,
  });
  expect(node.passedMs()).toBeLessThan(20_000);
});

test("counts an object as applied even if it is deleted before the others appear", async () => {
  const node = await writeStack(`${GOOD}---\n${POOL}`, ({ refused }) => refused.set("Widget/shop/w", "not yet"));
  const { clock } = node.fake;
  const host = {
    ...node.fake,
    clock: {
      ...clock,
      sleep: async (ms: number) => {
        await clock.sleep(ms);
        if (node.passedMs() < 6_000) return;
        (node.stacks.there as Map<string, unknown>).delete("ConfigMap/shop/good");
        node.stacks.refused.clear();
      },
    },
  };
  const done = await waitForManifestStacks(
    { host, report: () => undefined },
    { stacks: ["site"], sinceMs: host.clock.nowMs() },
  );
  expect(done).toMatchObject({ ok: true });
});

test("fails and names the object when k0s refuses one", async () => {
  const node = await writeStack(`${GOOD}---\n${POOL}`, ({ unknownKinds }) => unknownKinds.add(WIDGET));
  const done = await node.wait();
  expect(done).toMatchObject({ ok: false, error: { code: "manifests-refused" } });
  expect(done.ok ? "" : done.error.message).toContain("Widget/shop/w (the cluster has no kind Widget");
  expect(node.messages.at(-1)).toContain("Widget/shop/w");
});

test("makes k0s retry when a missing kind appears after it has given up", async () => {
  const node = await writeStack(POOL, ({ unknownKinds }) => unknownKinds.add(WIDGET));
  const { files } = node.fake;
  // Wait until the last of k0s's ten attempts is over.
  await node.fake.clock.sleep(70_000);
  await node.stacks.journalctl({ argv: ["--since=@0"], stdinText: "" }, node.fake);
  node.stacks.unknownKinds.clear();
  expect(await node.wait()).toMatchObject({ ok: true });
  expect([...node.stacks.there.keys()]).toEqual(["Widget/shop/w"]);
  expect(await files.readText(FILE)).toEqual({ ok: true, value: POOL });
});
