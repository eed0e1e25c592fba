import { expect, test } from "bun:test";
import type { Files } from "../../lib/core/ports.ts";
import { Secret } from "../../lib/core/secret.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { finishSecrets, presentSecrets, storeSecrets, takeSeedSecrets } from "./store-secrets.ts";

const at = (name: string): string => `/etc/corium/secrets/${name}`;

test("a secret that was given to a node is a file for root alone, in a folder for root alone", async () => {
  const host = fakeHost();
  expect(await storeSecrets(host, { vrrp: "harbour1\n" })).toMatchObject({ ok: true });
  expect([host.text(at("vrrp")), host.node(at("vrrp"))?.mode]).toEqual(["harbour1\n", 0o600]);
  expect(host.node("/etc/corium/secrets")?.mode).toBe(0o700);
});

test("a power cut at any write leaves all of the secrets that were given together, or none", async () => {
  const old = { a: "old-a", b: null };
  const change = { a: "new-a", b: "new-b" };
  const seen = new Set<string>();
  for (let cut = 0; cut < 10; cut += 1) {
    const host = fakeHost();
    await storeSecrets(host, { a: "old-a" });
    let left = cut;
    const off = Promise.withResolvers<undefined>();
    const unlessDead = <R>(call: () => Promise<R>): Promise<R> => {
      if (left-- > 0) return call();
      off.resolve(undefined);
      return new Promise<R>(() => undefined);
    };
    const files: Files = {
      ...host.files,
      write: (...given) => unlessDead(() => host.files.write(...given)),
      remove: (...given) => unlessDead(() => host.files.remove(...given)),
    };
    await Promise.race([storeSecrets({ files }, change), off.promise]);
    expect(await finishSecrets(host)).toMatchObject({ ok: true });
    const now = await presentSecrets(host, ["a", "b"]);
    const found = JSON.stringify(now.ok ? now.value : now.error);
    expect([JSON.stringify(old), JSON.stringify(change)]).toContain(found);
    expect(host.paths("/etc/corium/secrets/.")).toEqual([]);
    seen.add(found);
  }
  expect(seen.size).toBe(2);
});

test("a stick that stays plugged in does not undo a secret that was corrected since; a corrected stick counts", async () => {
  const host = fakeHost();
  const plug = (text: string) => takeSeedSecrets(host, new Map([["vrrp", new Secret("vrrp", text)]]));
  await plug("wrong");
  await storeSecrets(host, { vrrp: "right" });
  await plug("wrong");
  expect(host.text(at("vrrp"))).toBe("right");
  await plug("newer");
  expect(host.text(at("vrrp"))).toBe("newer");
  await storeSecrets(host, { vrrp: null });
  await plug("newer");
  expect(host.text(at("vrrp"))).toBe("newer");
});
