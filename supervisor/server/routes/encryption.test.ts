import { describe, expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { realRandom } from "../../../lib/host/random.ts";
import { createOperatorCa } from "../../../lib/pki/issue.ts";
import { createInMemoryState } from "../../../state/open.ts";
import { type FakeApi, fakeApi, operatorCaller, readFakeClaimCode } from "../../../test/support/fake-api.ts";
import {
  FAKE_SYSTEM_DEVICES,
  fakeEncryptedSystem,
  fakeRecoveryKey,
} from "../../../test/support/fake-cryptsetup/system-volumes.ts";
import { createSystemEncryptionService } from "../../encryption/service.ts";

const PATH = "/v1/encryption/recovery-key";
const [oldKey, newKey] = [fakeRecoveryKey(1), fakeRecoveryKey(2)];

const putKey = (api: FakeApi, key: Secret, current?: Secret) =>
  api.call("PUT", PATH, { json: { recoveryKey: key.reveal(), currentKey: current?.reveal() } });

async function createEncryptedNode(key?: Secret) {
  const luks = await fakeEncryptedSystem(key);
  const state = createInMemoryState();
  const facts = { devices: FAKE_SYSTEM_DEVICES, unlockedBy: "tpm" } as const;
  const encryption = createSystemEncryptionService({ host: luks.host, state }, facts);
  return { luks, api: await fakeApi({ state, encryption }) };
}

describe("a live system", () => {
  const unused = async () => fail("ENOSYS", "not in this test");
  const createLiveApi = () => fakeApi({ install: { offers: unused, validate: unused } });

  test("holds the normalized key in a private file", async () => {
    const api = await createLiveApi();
    const response = await api.call("PUT", PATH, { json: { recoveryKey: newKey.reveal().toUpperCase() } });
    expect(response.json).toEqual({ result: "held" });
    expect(api.fake.text("/run/corium/recovery-key")).toBe(newKey.reveal());
    expect(api.fake.node("/run/corium/recovery-key")?.mode).toBe(0o600);
  });

  test("refuses an invalid key, a caller who is no admin, and any key during the installation", async () => {
    const api = await createLiveApi();
    const invalid = await api.call("PUT", PATH, { json: { recoveryKey: "hunter2" } });
    expect([invalid.status, invalid.json["reason"]]).toEqual([400, "invalid-key"]);
    expect(invalid.text).not.toContain("hunter2");
    const json = { recoveryKey: newKey.reveal() };
    expect((await api.call("PUT", PATH, { json, as: operatorCaller("operator") })).status).toBe(403);
    api.bootstrap = "running";
    expect((await putKey(api, newKey)).json["reason"]).toBe("busy");
    expect(api.fake.text("/run/corium/recovery-key")).toBeUndefined();
  });
});

test("an unencrypted node refuses a key", async () => {
  expect(await putKey(await fakeApi(), newKey)).toMatchObject({ status: 409, json: { reason: "not-encrypted" } });
});

describe("an encrypted node", () => {
  test("replaces the key, and records that without the key", async () => {
    const { luks, api } = await createEncryptedNode(oldKey);
    expect((await putKey(api, newKey)).json).toEqual({ result: "enrolled" });
    expect([luks.unlocksAll(oldKey), luks.unlocksAll(newKey)]).toEqual([false, true]);
    const records = [api.state.events.last(10), api.state.audit.last(10)];
    expect(records).toMatchObject([[{ kind: "recovery-key" }], [{ route: `PUT ${PATH}`, status: 200 }]]);
    expect(JSON.stringify([records, luks.host.calls])).not.toContain(newKey.reveal());
  });

  test("needs the current key if the TPM refuses", async () => {
    const { luks, api } = await createEncryptedNode(oldKey);
    luks.tpm = "tpm:second";
    expect(await putKey(api, newKey)).toMatchObject({ status: 409, json: { reason: "locked" } });
    expect(await putKey(api, newKey, fakeRecoveryKey(3))).toMatchObject({ status: 409, json: { reason: "wrong-key" } });
    expect((await putKey(api, newKey, oldKey)).status).toBe(200);
  });

  test("ends with the later of two keys that are sent at once", async () => {
    const { luks, api } = await createEncryptedNode(oldKey);
    await Promise.all([putKey(api, fakeRecoveryKey(3)), putKey(api, newKey)]);
    for (const { slots } of luks.headers.values())
      expect(Object.values(slots).toSorted()).toEqual([newKey.reveal(), "tpm:first"]);
  });
});

describe("an encrypted node without a recovery key", () => {
  const document = "role: single\n";

  test.each([{ document }, { secrets: { token: "x" } }])(
    "plans %j, but stores it only once it has a key",
    async (json) => {
      const { api } = await createEncryptedNode();
      expect((await api.call("POST", "/v1/config?dryRun=true", { json })).status).toBe(200);
      expect(await api.call("POST", "/v1/config", { json })).toMatchObject({
        status: 409,
        json: { reason: "recovery-key-missing", error: expect.stringContaining("cctl luks recovery-system NODE") },
      });
      expect(api.fake.paths("/etc/corium")).toEqual([]);
      await putKey(api, newKey);
      expect((await api.call("POST", "/v1/config", { json })).status).toBe(200);
    },
  );

  test("keeps the first of two keys that both assume it has none, and accepts that one again", async () => {
    const { luks, api } = await createEncryptedNode();
    const headers = { "if-match": '"missing"' };
    const put = async (key: Secret) =>
      (await api.call("PUT", PATH, { json: { recoveryKey: key.reveal() }, headers })).status;
    expect(await Promise.all([oldKey, newKey, oldKey].map(put))).toEqual([200, 412, 200]);
    expect([luks.unlocksAll(oldKey), luks.unlocksAll(newKey)]).toEqual([true, false]);
  });

  test("can be claimed only without a document", async () => {
    const { api } = await createEncryptedNode();
    const ca = await createOperatorCa({ commonName: "ops", nowMs: api.fake.clock.nowMs(), random: realRandom });
    const claim = { code: readFakeClaimCode(api.fake), operatorCA: ca.certificate };
    const enroll = (json: object) => api.call("POST", "/v1/enroll", { json, as: { kind: "unclaimed" } });
    expect((await enroll({ ...claim, document })).json["reason"]).toBe("recovery-key-missing");
    expect((await enroll(claim)).status).toBe(200);
  });
});
