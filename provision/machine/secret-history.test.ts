import { expect, test } from "bun:test";
import { fail } from "../../lib/core/app-error.ts";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import { readSecretHistory } from "./secret-history.ts";
import { restoreSecrets, storeSecrets } from "./store-secrets.ts";

async function describeHistory(host: FakeHost) {
  const history = await readSecretHistory(host, "key");
  if (!history.ok) throw new Error(history.error.message);
  return { had: ["a", "b", "c"].filter((text) => history.value.hadValue(text)), isComplete: history.value.isComplete };
}

test("remembers the values of one secret in a file that only root can read", async () => {
  const host = fakeHost();
  await storeSecrets(host, { key: "a\n", other: "c" });
  await storeSecrets(host, { key: "b" });
  expect(await describeHistory(host)).toEqual({ had: ["a", "b"], isComplete: true });
  expect(host.node("/etc/corium/secrets/.history")?.mode).toBe(0o600);
});

test("a value that was rolled back stays new, however often it is tried", async () => {
  const host = fakeHost();
  await storeSecrets(host, { key: "a" });
  for (const _ of [1, 2]) {
    await storeSecrets(host, { key: "b" });
    await restoreSecrets(host, { key: "a" });
    expect(await describeHistory(host)).toEqual({ had: ["a"], isComplete: true });
  }
});

test("the history is incomplete after something else has written the secret", async () => {
  const host = fakeHost();
  await storeSecrets(host, { key: "a" });
  host.put("/etc/corium/secrets/key", "b");
  expect(await describeHistory(host)).toEqual({ had: ["a"], isComplete: false });
});

test("an unreadable history is not taken for an empty one", async () => {
  const files = { ...fakeHost().files, readText: async () => fail("EIO", "input/output error") };
  expect(await readSecretHistory({ files }, "key")).toMatchObject({ ok: false });
});
