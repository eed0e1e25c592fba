import { describe, expect, test } from "bun:test";

import { createInMemoryState } from "../../../state/open.ts";
import type { FakeApi } from "../../../test/support/fake-api.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { FakeDataVolume } from "../../../test/support/fake-cryptsetup/data-volume.ts";
import { fakeRecoveryKey } from "../../../test/support/fake-cryptsetup/system-volumes.ts";

const uuid = "11111111-2222-4333-8444-555555555555";
const unit = "systemd-cryptsetup@corium\\x2dluks\\x2dvault.service";
const text = "role: single\nluks: [{name: vault, device: {serial: A}, mountPoint: /var/lib/k0s}]\n";

async function createNode(): Promise<{ api: FakeApi; luks: FakeDataVolume }> {
  const header = { uuid, label: "corium-vault", slots: [{ kind: "tpm2" as const, opens: "a:7" }] };
  const luks = new FakeDataVolume(header);
  const state = createInMemoryState();
  state.documents.add({ text, atMs: 1, requester: { kind: "document" }, origin: "apply" });
  state.owned.put({ kind: "luks", name: "vault", uuid, disks: [] });
  const api = await fakeApi({
    state,
    files: { [`/dev/disk/by-uuid/${uuid}`]: "", "/sys/class/tpm/tpm0/tpm_version_major": "2\n" },
    programs: luks.programs,
    units: {
      [unit]: { onStart: (fake) => luks.openByCrypttab("corium-luks-vault", fake) },
      "var-lib-k0s.mount": { activeState: "failed" },
      "k0scontroller.service": { activeState: "inactive", isEnabled: true },
    },
  });
  api.fake.put("/etc/crypttab", `corium-luks-vault UUID=${uuid} none luks,tpm2-device=auto\n`);
  return { api, luks };
}

describe("POST /v1/luks/NAME/recovery", () => {
  test("returns the key once to an admin, and records it in neither the audit log nor an event", async () => {
    const { api } = await createNode();
    const response = await api.call("POST", "/v1/luks/vault/recovery", { json: {} });
    expect([response.status, response.json]).toEqual([200, { volume: "vault", recoveryKey: "recovery-1" }]);
    expect(response.headers.get("cache-control")).toBe("no-store");
    const recorded = JSON.stringify([api.state.audit.last(), api.state.events.last()]);
    expect(recorded).toContain("/v1/luks/vault/recovery");
    expect(recorded).not.toContain("recovery-1");
  });

  test("creates a second key only as a replacement", async () => {
    const { api } = await createNode();
    await api.call("POST", "/v1/luks/vault/recovery", { json: {} });
    const again = await api.call("POST", "/v1/luks/vault/recovery", { json: {} });
    expect([again.status, again.json["reason"]]).toEqual([409, "has-recovery-key"]);
    const replaced = await api.call("POST", "/v1/luks/vault/recovery", { json: { replace: true } });
    expect(replaced.json["recoveryKey"]).toBe("recovery-2");
  });

  test("adds the client's key as a recovery slot, accepts it again, and refuses another", async () => {
    const { api, luks } = await createNode();
    const add = (n: number) =>
      api.call("POST", "/v1/luks/vault/recovery", { json: { recoveryKey: fakeRecoveryKey(n).reveal() } });
    expect([(await add(1)).status, (await add(1)).status, (await add(2)).json["reason"]]).toEqual([
      200,
      200,
      "has-recovery-key",
    ]);
    expect(luks.describe()?.slots.toSorted((a, b) => a.kind.localeCompare(b.kind))).toEqual([
      { kind: "recovery", opens: fakeRecoveryKey(1).reveal() },
      { kind: "tpm2", opens: "a:7" },
    ]);
    const traces = [api.state.audit.last(), api.state.events.last(), api.fake.calls];
    expect([JSON.stringify(traces).includes("bbbbbbbb"), api.fake.paths("/run/corium/luks")]).toEqual([false, []]);
  });

  test("refuses a client's key that is weak, or that the TPM cannot authorize", async () => {
    const { api, luks } = await createNode();
    const add = async (recoveryKey: string) =>
      (await api.call("POST", "/v1/luks/vault/recovery", { json: { recoveryKey } })).json["reason"];
    expect(await add("hunter2")).toBe("invalid-key");
    luks.tpm = "a:new";
    expect([await add(fakeRecoveryKey(1).reveal()), luks.describe()?.slots.length]).toEqual(["locked", 1]);
  });

  test("refuses the operator role and an unknown volume", async () => {
    const { api } = await createNode();

    expect(
      (await api.call("POST", "/v1/luks/vault/recovery", { json: {}, as: operatorCaller("operator") })).status,
    ).toBe(403);
    const unknown = await api.call("POST", "/v1/luks/other/recovery", { json: {} });
    expect([unknown.status, unknown.json["reason"]]).toEqual([404, "unknown-volume"]);
    expect(unknown.json["error"]).toBe("encrypted volume 'other' not found on this node; the node has vault");
  });
});

describe("POST /v1/luks/NAME/unlock", () => {
  const unlock = (api: FakeApi, key: string) => api.call("POST", "/v1/luks/vault/unlock", { json: { key } });

  test("opens the volume, then starts the mount and k0s that systemd had given up on", async () => {
    const { api, luks } = await createNode();
    const { json } = await api.call("POST", "/v1/luks/vault/recovery", { json: {} });
    luks.tpm = "a:new";
    const response = await unlock(api, ` ${String(json["recoveryKey"])}\n`);
    expect([response.status, response.json]).toEqual([200, { volume: "vault", boundAnew: true, problems: [] }]);
    expect(api.fake.unitTable.get("var-lib-k0s.mount")?.activeState).toBe("active");
    expect(api.fake.unitTable.get("k0scontroller.service")?.activeState).toBe("active");
    expect(api.state.events.last().map(({ kind }) => kind)).toContain("volume-unlocked");
  });

  test("refuses a wrong key and starts nothing", async () => {
    const { api, luks } = await createNode();
    luks.tpm = "a:new";
    const response = await unlock(api, "guess");
    expect([response.status, response.json["reason"]]).toEqual([409, "wrong-key"]);
    expect(response.text).not.toContain("guess");
    expect(api.fake.unitTable.get("k0scontroller.service")?.activeState).toBe("inactive");
  });
});
