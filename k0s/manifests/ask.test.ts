import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeStacks } from "../../test/support/fake-stacks.ts";
import { waitForStacks } from "./ask.ts";

const FILE = "/var/lib/k0s/manifests/site/a.yaml";
const WIDGET = "widgets.example.org/v1 Widget";
const GOOD = "{apiVersion: v1, kind: ConfigMap, metadata: {name: good, namespace: shop}}\n";
const POOL = "{apiVersion: widgets.example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}\n";

async function wrote(text: string, then: (stacks: ReturnType<typeof fakeStacks>) => void = () => undefined) {
  const stacks = fakeStacks();
  const fake = fakeHost({ programs: { k0s: stacks.k0s, journalctl: stacks.journalctl } });
  then(stacks);
  const sinceMs = fake.clock.nowMs();
  await fake.files.write(FILE, text, { mode: 0o600 });
  const messages: string[] = [];
  const report = (message: string): void => void messages.push(message);
  const wait = () => waitForStacks({ host: fake, report }, { stacks: ["site"], sinceMs });
  return { stacks, fake, messages, wait, passedMs: () => fake.clock.nowMs() - sinceMs };
}

test("manifests that the cluster takes are waited for, for seconds", async () => {
  const one = await wrote(GOOD);
  expect(await one.wait()).toMatchObject({ ok: true });
  expect([...one.stacks.there.keys()]).toEqual(["ConfigMap/shop/good"]);
  expect(one.passedMs()).toBeLessThan(10_000);
});

test("what k0s takes at a later try is taken as soon as it is there", async () => {
  const one = await wrote(`${GOOD}---\n${POOL}`, ({ refused }) => refused.set("Widget/shop/w", "not yet"));
  const { clock } = one.fake;
  const sleep = async (ms: number): Promise<void> => {
    await clock.sleep(ms);
    if (one.passedMs() >= 5_000) one.stacks.refused.clear();
  };
  const context = { host: { ...one.fake, clock: { ...clock, sleep } }, report: () => undefined };
  expect(await waitForStacks(context, { stacks: ["site"], sinceMs: clock.nowMs() })).toMatchObject({ ok: true });
  expect(one.passedMs()).toBeLessThan(20_000);
});

test("a job that is over and gone before the rest is there was made all the same", async () => {
  const one = await wrote(`${GOOD}---\n${POOL}`, ({ refused }) => refused.set("Widget/shop/w", "not yet"));
  const { clock } = one.fake;
  const host = {
    ...one.fake,
    clock: {
      ...clock,
      sleep: async (ms: number) => {
        await clock.sleep(ms);
        if (one.passedMs() < 6_000) return;
        (one.stacks.there as Map<string, unknown>).delete("ConfigMap/shop/good");
        one.stacks.refused.clear();
      },
    },
  };
  const done = await waitForStacks(
    { host, report: () => undefined },
    { stacks: ["site"], sinceMs: host.clock.nowMs() },
  );
  expect(done).toMatchObject({ ok: true });
});

test("an apply was said to have succeeded while k0s refused an object of it", async () => {
  const one = await wrote(`${GOOD}---\n${POOL}`, ({ unknownKinds }) => unknownKinds.add(WIDGET));
  const done = await one.wait();
  expect(done).toMatchObject({ ok: false, error: { code: "manifests-refused" } });
  expect(done.ok ? "" : done.error.message).toContain("Widget/shop/w (the cluster has no kind Widget");
  expect(one.messages.at(-1)).toContain("Widget/shop/w");
});

test("the missing kind comes with an add-on, after k0s has given up: it is made to try again", async () => {
  const one = await wrote(POOL, ({ unknownKinds }) => unknownKinds.add(WIDGET));
  const { files } = one.fake;
  // As soon as the last of the ten tries is over.
  await one.fake.clock.sleep(70_000);
  await one.stacks.journalctl({ argv: ["--since=@0"], stdinText: "" }, one.fake);
  one.stacks.unknownKinds.clear();
  expect(await one.wait()).toMatchObject({ ok: true });
  expect([...one.stacks.there.keys()]).toEqual(["Widget/shop/w"]);
  expect(await files.readText(FILE)).toEqual({ ok: true, value: POOL });
});
