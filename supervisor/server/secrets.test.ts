import { beforeAll, describe, expect, test } from "bun:test";
import type { ApplyOutcome, ApplyRequest } from "../../apply/service/model.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import {
  type FakeApi,
  type FakeApiResponse,
  fakeApi,
  readFakeClaimCode,
  operatorCaller,
} from "../../test/support/fake-api.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { createApplyTestNode } from "../../test/support/apply-test-node.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";

const NOW = Date.UTC(2026, 0, 1);
let operatorCA = "";
beforeAll(async () => {
  operatorCA = (await createOperatorCa({ commonName: "ops", nowMs: NOW, random: realRandom })).certificate;
});

const VRRP = "/etc/corium/secrets/vrrp";
const CONFIG = "/etc/corium/config.yaml";
const document = `role: controller
cluster: { name: harbour, endpoint: 10.0.0.10 }
ha: { enabled: true, virtualIP: 10.0.0.10/24, authPassFrom: { file: ${VRRP} } }
`;
const enroll = (api: FakeApi, json: object): Promise<FakeApiResponse> =>
  api.call("POST", "/v1/enroll", {
    as: { kind: "unclaimed" },
    json: { code: readFakeClaimCode(api.fake), operatorCA, ...json },
  });
const apply = (api: FakeApi, json: object, query = ""): Promise<FakeApiResponse> =>
  api.call("POST", `/v1/config${query}`, { as: operatorCaller("admin"), json });
const recordedOutput = ({ state }: FakeApi): string =>
  JSON.stringify([state.audit.last(), state.events.last(), state.operations.list(), state.documents.list()]);

describe("secret files that a document references", () => {
  test("can be sent with the claim, and are written before the document", async () => {
    const api = await fakeApi();
    const answer = await enroll(api, { document, secrets: { vrrp: "harbour1" } });
    expect(answer.status).toBe(200);
    expect([api.fake.text(VRRP), api.fake.node(VRRP)?.mode]).toEqual(["harbour1", 0o600]);
    const writes = api.fake.calls.filter((call) => call.startsWith("files.write /etc/corium/"));
    expect(writes).toEqual(["/etc/corium/secrets/.history", VRRP, CONFIG].map((path) => `files.write ${path}`));
    expect(answer.text + recordedOutput(api)).not.toContain("harbour1");
  });

  test("can be sent with a document before bootstrap, and a dry run lists the missing ones without storing any", async () => {
    const api = await fakeApi();
    const planned = await apply(api, { document, secrets: {} }, "?dryRun=true");
    expect(planned.json).toMatchObject({ status: "planned", missingSecrets: ["vrrp"] });
    await apply(api, { document, secrets: { vrrp: "harbour1" } }, "?dryRun=true");
    expect(api.fake.text(VRRP)).toBeUndefined();
    const answer = await apply(api, { document, secrets: { vrrp: "harbour1" } });
    expect(answer.json).toMatchObject({ status: "applied", secrets: ["vrrp"] });
    expect([api.fake.text(VRRP), api.fake.text(CONFIG)]).toEqual(["harbour1", document]);
    expect((await apply(api, { document }, "?dryRun=true")).json["missingSecrets"]).toBeUndefined();
    expect(answer.text + recordedOutput(api)).not.toContain("harbour1");
  });

  test("can be sent without a document, even during bootstrap", async () => {
    const api = await fakeApi();
    api.bootstrap = "running";
    const both = await apply(api, { document, secrets: { vrrp: "harbour1" } });
    expect([both.status, both.json["error"]]).toEqual([409, expect.stringContaining("omit the document")]);
    const answer = await apply(api, { secrets: { "join-token": "H4sI" } });
    expect(answer.json).toMatchObject({ status: "applied", secrets: ["join-token"] });
    expect(api.fake.text("/etc/corium/secrets/join-token")).toBe("H4sI");
    expect([api.pokes.count, api.fake.text(CONFIG)]).toEqual([1, undefined]);
  });
});

test("refuses an invalid secret without revealing its content", async () => {
  const api = await fakeApi();
  const cases: readonly (readonly [object, string])[] = [
    [{ "../config.yaml": "hunter2" }, "secret-name"],
    [{ ".begun": "hunter2" }, "secret-name"],
    [{ "a/b": "hunter2" }, "secret-name"],
    [{ vrrp: " \n" }, "secret-empty"],
    [{ vrrp: "hunter2".repeat(10_000) }, "secret-size"],
    [Object.fromEntries(Array.from({ length: 33 }, (_, at) => [`s${at}`, "hunter2"])), "secret-count"],
  ];
  for (const [secrets, reason] of cases) {
    for (const answer of [await enroll(api, { secrets }), await apply(api, { document, secrets })]) {
      expect([answer.status, answer.json["reason"]]).toEqual([400, reason]);
      expect(answer.text + recordedOutput(api)).not.toContain("hunter2");
    }
  }
  expect(api.fake.paths("/etc/corium/")).toEqual([]);
  expect(api.state.claim.get()).toBeUndefined();
});

test("stores new secrets for an apply in service, and restores the old ones if it fails", async () => {
  const seen: unknown[] = [];
  const answer = { fields: [], restarted: [], files: [], consequences: [], warnings: [] };
  let isGood = false;
  const outcomes = async ({ isDryRun }: ApplyRequest): Promise<ApplyOutcome> => {
    seen.push([isDryRun, api.fake.text(VRRP)]);
    if (isDryRun) return { kind: "answer", answer: { ...answer, status: "planned" } };
    if (isGood) return { kind: "answer", answer: { ...answer, status: "reconciled" } };
    return { kind: "refused", status: 503, body: { error: "k0s did not come back", reason: "k0s-fails" } };
  };
  const { apply: gate } = (await fakeApi()).services;
  const api: FakeApi = await fakeApi({ apply: { ...gate, apply: outcomes } });
  recordBaseline(api.state, document);
  api.fake.put(VRRP, "harbour1");
  expect((await apply(api, { document, secrets: { vrrp: "other" } })).status).toBe(503);
  expect(api.fake.text(VRRP)).toBe("harbour1");
  isGood = true;
  expect((await apply(api, { document, secrets: { vrrp: "other" } })).json).toMatchObject({ secrets: ["vrrp"] });
  expect(api.fake.text(VRRP)).toBe("other");
  expect(seen).toEqual([
    [true, "harbour1"],
    [false, "other"],
    [true, "harbour1"],
    [false, "other"],
  ]);
});

test("a dry run in service requests the key file of a new peer, but no secret that the apply does not read", async () => {
  const peer = (n: number): string =>
    `{ publicKey: "${Buffer.alloc(32, n).toString("base64")}", allowedIPs: [10.9.${n}.2/32], presharedKeyFrom: { file: /etc/corium/secrets/peer${n} } }`;
  const withPeers = (...peers: readonly number[]): string => `role: single
wireguard:
  - { name: wg0, address: 10.9.0.1/17, listenPort: 51820, privateKeyFrom: { file: /etc/corium/secrets/own }, peers: [${peers.map(peer).join()}] }
  - { name: wg1, address: 10.9.200.1/24, listenPort: 51821, generateKey: true, peers: [${peer(200)}] }
`;
  const { dependencies } = createApplyTestNode(withPeers(1), undefined, { isInMemory: true });
  const { apply: gate } = (await fakeApi()).services;
  const api = await fakeApi({ apply: { ...gate, apply: (request) => handleApplyRequest(dependencies, request) } });
  recordBaseline(api.state, withPeers(1));
  const planFor = async (...peers: readonly number[]): Promise<unknown> => {
    const { json } = await apply(api, { document: withPeers(...peers) }, "?dryRun=true");
    return [json["status"], json["missingSecrets"]];
  };
  expect(await planFor(1)).toEqual(["unchanged", undefined]);
  expect(await planFor(2)).toEqual(["planned", ["peer2"]]);
  expect(await planFor(2, 1)).toEqual(["planned", ["peer2"]]);
  api.fake.put("/etc/corium/secrets/peer2", "a key");
  expect(await planFor(2)).toEqual(["planned", undefined]);
});
