// budget: 300 s
/**
 * Tests the compiled daemon with changes that need confirmation: they are confirmed, roll back by themselves, and
 * survive a daemon restart.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { undoRecordPath } from "../../apply/undo/model.ts";
import { realRandom } from "../../lib/host/random.ts";
import { issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { signCaRotationProof } from "../../lib/pki/proof.ts";
import { type TestDaemon, createDaemonHarness, writeBootstrappedState } from "../support/daemon.ts";
import { requestAsOperator, openOperatorConnection } from "../support/operator-connection.ts";

setDefaultTimeout(120_000);

const program = createDaemonHarness();
interface Operator {
  readonly ca: CertificateAndKey;
  readonly credentials: CertificateAndKey;
}
async function operator(name: string): Promise<Operator> {
  const nowMs = Date.now();
  const ca = await createOperatorCa({ commonName: name, nowMs, random: realRandom });
  return {
    ca,
    credentials: await issueClientCertificate({ authority: ca, name, role: "admin", nowMs, random: realRandom }),
  };
}
let ann: Operator;
let bob: Operator;
beforeAll(async () => {
  program.build();
  [ann, bob] = await Promise.all([operator("ann"), operator("bob")]);
}, 120_000);
afterAll(() => program.dispose());

/** LONG outlasts every test. SHORT is the shortest confirmation window that the node accepts. */
const [LONG, SHORT] = ["10m", "5s"];
/** This window leaves a test time to act before the rollback. */
const MEDIUM = "15s";
const api = (more: string, { ca }: Operator = ann): string =>
  `role: single\nnode: {name: n1}\napi:\n  enabled: true\n  operatorCA: |\n    ${ca.certificate.trim().replaceAll("\n", "\n    ")}\n${more}`;
const AWAIT = "  awaitConfig: true\n";
const OFF = "role: single\nnode: {name: n1}\napi: {enabled: false}\n";

async function startClaimedNode(): Promise<TestDaemon> {
  const stateDir = program.newStateDir();
  const { certificate: operatorCA } = ann.ca;
  const fingerprint = fingerprintOfPem(operatorCA) ?? "";
  const also: Parameters<typeof writeBootstrappedState>[2] = {
    also: (state) => void state.claim.record({ operatorCA, fingerprint, atMs: Date.now(), by: "document" }),
  };
  writeBootstrappedState(stateDir, api(""), also);
  return program.start(stateDir);
}

type ApiCall = readonly [method: "GET" | "POST", path: string, json?: unknown];
const callApi = ({ port }: TestDaemon, caller: Operator, ...request: ApiCall) =>
  requestAsOperator(port, caller.credentials, ...request);

async function applyUnconfirmed(daemon: TestDaemon, document: string, confirmWithin: string): Promise<string> {
  const { status, json } = await callApi(daemon, ann, "POST", "/v1/config", { document, confirmWithin });
  expect([status, json["status"]]).toEqual([200, "awaiting-confirmation"]);
  return String(json["operation"]);
}

/** Reads an operation over the local socket, which works whichever CA is trusted. */
const readOperation = async (daemon: TestDaemon, id: string): Promise<Readonly<Record<string, unknown>>> =>
  (await daemon.get(`/v1/operations/${id}`)).body;
async function waitForOperation(daemon: TestDaemon, id: string): Promise<Readonly<Record<string, unknown>>> {
  for (;;) {
    const operation = await readOperation(daemon, id);
    if (!["running", "awaiting-confirmation"].includes(String(operation["phase"]))) return operation;
    await Bun.sleep(100);
  }
}
const readRecordedDocument = async (daemon: TestDaemon): Promise<unknown> =>
  (await daemon.get("/v1/config")).body["document"];
const readConfigFile = ({ stateDir }: TestDaemon): string => readFileSync(join(stateDir, "config.yaml"), "utf8");

async function expectRolledBack(daemon: TestDaemon, id: string): Promise<void> {
  expect(await waitForOperation(daemon, id)).toMatchObject({ phase: "rolled-back" });
  expect([await readRecordedDocument(daemon), readConfigFile(daemon)]).toEqual([api(""), api("")]);
}

describe("a change of api", () => {
  test("is refused without a confirmation window, can be planned without one, and is confirmed over a new connection", async () => {
    const daemon = await startClaimedNode();
    const document = api(AWAIT);
    const refused = await callApi(daemon, ann, "POST", "/v1/config", { document });
    expect([refused.status, refused.json["reason"]]).toEqual([409, "needs-confirmation"]);
    expect((await callApi(daemon, ann, "POST", "/v1/config?dryRun=true", { document })).json["status"]).toBe("planned");

    const connection = await openOperatorConnection(daemon.port, ann.credentials);
    const response = await connection.call("POST", "/v1/config", { document, confirmWithin: LONG });
    const id = String(response.json["operation"]);
    const own = await connection.call("POST", `/v1/operations/${id}/confirm`);
    expect([own.status, own.json["reason"]]).toEqual([409, "old-connection"]);
    const status = await connection.call("GET", "/v1/config/status");
    expect(status.json).toMatchObject({ state: "pending", reasons: [{ code: "awaiting-confirmation" }] });
    const other = await connection.call("POST", "/v1/config", { document: api(""), confirmWithin: LONG });
    expect([other.status, other.json["operation"]]).toEqual([409, id]);
    expect(await readRecordedDocument(daemon)).toBe(api(""));
    connection.close();

    const confirmed = await callApi(daemon, ann, "POST", `/v1/operations/${id}/confirm`);
    expect([confirmed.status, confirmed.json["status"]]).toEqual([200, "reconciled"]);
    expect([await readRecordedDocument(daemon), readConfigFile(daemon)]).toEqual([document, document]);
    await program.stop(daemon);
    const again = await program.start(daemon.stateDir);
    expect([await readRecordedDocument(again), (await readOperation(again, id))["phase"]]).toEqual([
      document,
      "succeeded",
    ]);
    await program.stop(again);
  });

  test("is rolled back if it is not confirmed or is cancelled", async () => {
    const daemon = await startClaimedNode();
    await expectRolledBack(daemon, await applyUnconfirmed(daemon, api(AWAIT), SHORT));
    const id = await applyUnconfirmed(daemon, api(AWAIT), LONG);
    expect((await callApi(daemon, ann, "POST", `/v1/operations/${id}/cancel`)).json).toEqual({ cancelled: id });
    expect((await readOperation(daemon, id))["phase"]).toBe("cancelled");
    expect(await readRecordedDocument(daemon)).toBe(api(""));
    await program.stop(daemon);
  });
});

describe("the daemon is killed while awaiting confirmation", () => {
  test("after a timely restart, the change can still be confirmed", async () => {
    const first = await startClaimedNode();
    const id = await applyUnconfirmed(first, api(AWAIT), LONG);
    await program.stop(first, "SIGKILL");
    const second = await program.start(first.stateDir);
    expect((await readOperation(second, id))["phase"]).toBe("awaiting-confirmation");
    expect((await callApi(second, ann, "POST", `/v1/operations/${id}/confirm`)).status).toBe(200);
    expect(await readRecordedDocument(second)).toBe(api(AWAIT));
    expect((await readOperation(second, id))["phase"]).toBe("succeeded");
    await program.stop(second);
  });

  test("after a timely restart, an unconfirmed change rolls back at the deadline", async () => {
    const first = await startClaimedNode();
    const id = await applyUnconfirmed(first, api(AWAIT), SHORT);
    await program.stop(first, "SIGKILL");
    const second = await program.start(first.stateDir);
    await expectRolledBack(second, id);
    await program.stop(second);
  });

  test.each([
    ["the deadline has passed", { untilMs: 0 }],
    ["the node has rebooted", { bootId: "00000000-0000-4000-a000-000000000000" }],
  ])("rolls back before the API responds if %s", async (_, more) => {
    const first = await startClaimedNode();
    const id = await applyUnconfirmed(first, api(AWAIT), LONG);
    await program.stop(first, "SIGKILL");
    const path = undoRecordPath(first.stateDir, id);
    const record = JSON.parse(readFileSync(path, "utf8")) as { readonly awaited: object };
    writeFileSync(path, JSON.stringify({ ...record, awaited: { ...record.awaited, ...more } }));
    const second = await program.start(first.stateDir);
    expect(await readOperation(second, id)).toMatchObject({
      phase: "rolled-back",
      failureReason: expect.stringContaining("not confirmed"),
    });
    await expectRolledBack(second, id);
    await program.stop(second);
  });
});

describe("the API is turned off", () => {
  test("stays on if unconfirmed; if confirmed, responds once more and then stays off", async () => {
    const daemon = await startClaimedNode();
    await expectRolledBack(daemon, await applyUnconfirmed(daemon, OFF, SHORT));
    const id = await applyUnconfirmed(daemon, OFF, LONG);
    expect((await callApi(daemon, ann, "POST", `/v1/operations/${id}/confirm`)).status).toBe(200);
    expect(await daemon.child.exited).toBe(78);
    expect(readConfigFile(daemon)).toBe(OFF);
    const again = await program.start(daemon.stateDir);
    expect(await again.child.exited).toBe(78);
  });
});

describe("a new operator CA", () => {
  const statusOf = async (daemon: TestDaemon, caller: Operator): Promise<number> =>
    (await callApi(daemon, caller, "GET", "/v1/node")).status;

  test("rolls back if unconfirmed, and its certificates are then rejected", async () => {
    const daemon = await startClaimedNode();
    const id = await applyUnconfirmed(daemon, api("", bob), MEDIUM);
    const early = await openOperatorConnection(daemon.port, bob.credentials);
    expect((await early.call("GET", "/v1/health")).status).toBe(200);
    await expectRolledBack(daemon, id);
    // The connection accepted during the confirmation window is now rejected.
    expect((await early.call("GET", "/v1/health")).status).toBe(401);
    early.close();
    expect([await statusOf(daemon, ann), await statusOf(daemon, bob)]).toEqual([200, 401]);
    await program.stop(daemon);
  });

  test("is confirmed by one of its operators; both CAs are trusted until then, even across a restart, and only the new one afterwards", async () => {
    const first = await startClaimedNode();
    const id = await applyUnconfirmed(first, api("", bob), LONG);
    expect([await statusOf(first, ann), await statusOf(first, bob)]).toEqual([200, 200]);
    const old = await callApi(first, ann, "POST", `/v1/operations/${id}/confirm`);
    expect([old.status, old.json["reason"]]).toEqual([409, "old-ca"]);
    await program.stop(first, "SIGKILL");
    const second = await program.start(first.stateDir);
    expect([await statusOf(second, ann), await statusOf(second, bob)]).toEqual([200, 200]);
    expect((await callApi(second, bob, "POST", `/v1/operations/${id}/confirm`)).status).toBe(200);
    expect([await statusOf(second, ann), await statusOf(second, bob)]).toEqual([401, 200]);
    await program.stop(second);
    const third = await program.start(first.stateDir);
    expect([await statusOf(third, ann), await statusOf(third, bob)]).toEqual([401, 200]);
    expect(await readRecordedDocument(third)).toBe(api("", bob));
    await program.stop(third);
  });

  test("is rotated with a signed proof, and confirmed by the first connection under the new CA", async () => {
    const daemon = await startClaimedNode();
    const { nonce } = (await callApi(daemon, ann, "GET", "/v1/ca/rotate")).json;
    const operatorCA = bob.ca.certificate;
    const body = { operatorCA, proof: signCaRotationProof(String(nonce), bob.credentials) };
    const response = await callApi(daemon, ann, "POST", "/v1/ca/rotate", body);
    expect([response.status, response.json["status"]]).toEqual([200, "awaiting-confirmation"]);
    expect(await statusOf(daemon, ann)).toBe(200);
    expect([await statusOf(daemon, bob), await statusOf(daemon, ann)]).toEqual([200, 401]);
    expect(await waitForOperation(daemon, String(response.json["operation"]))).toMatchObject({ phase: "succeeded" });
    expect(await readRecordedDocument(daemon)).toBe(readConfigFile(daemon));
    expect(readConfigFile(daemon)).toContain(operatorCA.split("\n")[1] ?? "no CA");
    await program.stop(daemon);
  });
});
