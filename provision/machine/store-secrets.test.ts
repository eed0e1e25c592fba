import { expect, test } from "bun:test";
import type { Files } from "../../lib/core/ports.ts";
import { Secret } from "../../lib/core/secret.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { finishPendingSecretChange, snapshotSecrets, storeSecrets, importSeedSecrets } from "./store-secrets.ts";

const secretFile = (name: string): string => `/etc/corium/secrets/${name}`;

test("stores a secret in a file and directory that only root can read", async () => {
  const host = fakeHost();
  expect(await storeSecrets(host, { vrrp: "harbour1\n" })).toMatchObject({ ok: true });
  expect([host.text(secretFile("vrrp")), host.node(secretFile("vrrp"))?.mode]).toEqual(["harbour1\n", 0o600]);
  expect(host.node("/etc/corium/secrets")?.mode).toBe(0o700);
});

test("stores all secrets of a change or none after a power loss at any write", async () => {
  const old = { a: "old-a", b: null };
  const change = { a: "new-a", b: "new-b" };
  const seen = new Set<string>();
  for (let writesBeforeLoss = 0; writesBeforeLoss < 10; writesBeforeLoss += 1) {
    const host = fakeHost();
    await storeSecrets(host, { a: "old-a" });
    let remainingWrites = writesBeforeLoss;
    const powerLoss = Promise.withResolvers<undefined>();
    const unlessDead = <R>(call: () => Promise<R>): Promise<R> => {
      if (remainingWrites-- > 0) return call();
      powerLoss.resolve(undefined);
      return new Promise<R>(() => undefined);
    };
    const files: Files = {
      ...host.files,
      write: (...args) => unlessDead(() => host.files.write(...args)),
      remove: (...args) => unlessDead(() => host.files.remove(...args)),
    };
    await Promise.race([storeSecrets({ files }, change), powerLoss.promise]);
    expect(await finishPendingSecretChange(host)).toMatchObject({ ok: true });
    const current = await snapshotSecrets(host, ["a", "b"]);
    const found = JSON.stringify(current.ok ? current.value : current.error);
    expect([JSON.stringify(old), JSON.stringify(change)]).toContain(found);
    expect(host.paths("/etc/corium/secrets/.")).toEqual([secretFile(".history")]);
    seen.add(found);
  }
  expect(seen.size).toBe(2);
});

test("an unchanged seed drive does not overwrite a corrected secret, but a changed one does", async () => {
  const host = fakeHost();
  const bootWithSeed = (text: string) => importSeedSecrets(host, new Map([["vrrp", new Secret("vrrp", text)]]));
  await bootWithSeed("wrong");
  await storeSecrets(host, { vrrp: "right" });
  await bootWithSeed("wrong");
  expect(host.text(secretFile("vrrp"))).toBe("right");
  await bootWithSeed("newer");
  expect(host.text(secretFile("vrrp"))).toBe("newer");
  await storeSecrets(host, { vrrp: null });
  await bootWithSeed("newer");
  expect(host.text(secretFile("vrrp"))).toBe("newer");
});
