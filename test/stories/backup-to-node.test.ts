/**
 * Tests a controller that sends its backups to a worker of another cluster. Each has its own listener, API and
 * database, with TLS between them.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { connect } from "node:tls";
import { localAdminIdentity } from "../../supervisor/server/caller.ts";
import { listenOnTls } from "../../supervisor/server/listener.ts";
import { problem } from "../../supervisor/server/problem.ts";
import { ALL_OPERATOR_ROUTES } from "../../supervisor/server/routes/all.ts";
import { MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { type NodeHttpRequest, openNodeConnection } from "../../lib/client/connection.ts";
import { BACKUP_STORE_ROUTE } from "../../api/backup.ts";
import { realRandom } from "../../lib/host/random.ts";
import { Secret } from "../../lib/core/secret.ts";
import { formatTemporaryFileName } from "../../lib/core/temporary.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { createLegacyServerCertificate } from "../support/mint-server.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { PLAINTEXT_MARKER, DAY_MS, type FakeBackups, installFakeBackups } from "../support/fake-backups.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, runCctl } from "../support/run-cctl.ts";
import { startScriptedNode } from "../support/scripted-node.ts";
import { until } from "../../sandbox/until.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";
import { toFetchResponse } from "../../supervisor/server/response.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const DOCUMENTS = {
  n1: "role: single\ncluster: {name: shop}\nnode: {name: n1}\n",
  vault: "role: worker\nnode: {name: vault}\njoin: {tokenFrom: {file: /var/token}}\n",
};
const RECEIVED_DIR = "/var/corium/received-backups";
const nameOf = (day: number): string => `corium-n1-00000000-2099010${day}T000000.000Z.tar.age`;

const mint = (): Promise<CertificateAndKey> =>
  createLegacyServerCertificate({ hostname: "corium", nowMs: Date.now(), random: realRandom });
const [eve, bob, stranger] = [await mint(), await mint(), await mint()];

let operator: FakeHost;
let n1: StoryNode & FakeBackups;
let vault: StoryNode & FakeBackups;
let openNodes: StoryNode[];
const cctl = (...argv: string[]): Promise<CctlResult> => runCctl(operator, ["--yes", ...argv]);

async function startNode(document: string): Promise<StoryNode & FakeBackups> {
  const node = await startStoryNode();
  openNodes.push(node);
  operator.put("/node.yaml", document);
  await cctl(
    "enroll",
    node.address,
    "--code",
    node.code(),
    "--fingerprint",
    node.fingerprint,
    "--config",
    "/node.yaml",
  );
  node.bootstrap(document);
  const backups = installFakeBackups(node.machine, node.state);
  Object.assign(node.services, { backups: backups.ports });
  return Object.assign(backups, node);
}

beforeEach(async () => {
  openNodes = [];
  operator = fakeHost({ nowMs: Date.now() });
  await cctl("pki", "init");
  n1 = await startNode(DOCUMENTS.n1);
  vault = await startNode(DOCUMENTS.vault);
});
afterEach(() => Promise.all(openNodes.map((node) => node.close())));

async function apply(node: keyof typeof DOCUMENTS, block: object): Promise<void> {
  const lines = Object.entries(block).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
  operator.put("/node.yaml", DOCUMENTS[node] + lines.join(""));
  const result = await cctl("apply", node, "--file", "/node.yaml");
  expect(result).toMatchObject({ status: 0, all: expect.stringContaining("applied: nothing restarted") });
}

async function configureReceiver({ address, fingerprint }: Pick<StoryNode, "address" | "fingerprint">): Promise<void> {
  const recipients = [(await cctl("backup", "key")).out.trim()];
  await apply("n1", { backup: { enabled: true, recipients, keep: 2, receiver: { address, fingerprint } } });
}

function allowSenders(more: object = {}): Promise<void> {
  const others = Object.entries({ eve, bob }).map(([name, keys]) => ({
    name,
    fingerprint: fingerprintOfPem(keys.certificate),
  }));
  return apply("vault", {
    backupStore: { senders: [{ name: "shop", fingerprint: n1.fingerprint }, ...others], ...more },
  });
}

function runNextDay(): Promise<CctlResult> {
  for (const machine of [n1.machine, operator]) machine.setNow(machine.clock.nowMs() + DAY_MS);
  return cctl("backup", "run", "n1");
}

const port = (): number => Number(vault.address.split(":")[1]);

/** Calls the receiver and returns the HTTP status with the reason code of a refusal, or else the body. */
async function callReceiver(
  identity: CertificateAndKey,
  method: NodeHttpRequest["method"],
  path: string,
  body?: string,
): Promise<[number, string]> {
  const credentials = { certificate: identity.certificate, key: new Secret("key", identity.privateKey) };
  const opened = await openNodeConnection({
    address: { host: "127.0.0.1", port: port() },
    credentials,
    timeoutMs: 60_000,
  });
  const response = opened.ok
    ? await opened.value.call({ method, path, idleTimeoutMs: 60_000, ...(body && { body }) })
    : opened;
  if (!response.ok) throw new Error(response.error.message);
  const { status, body: text } = response.value;
  return [status, status < 300 ? text : ((JSON.parse(text) as { reason?: string }).reason ?? "")];
}

const put = (identity: CertificateAndKey, name: string, body = "sealed") =>
  callReceiver(identity, "PUT", `${BACKUP_STORE_ROUTE}/${name}`, body);

/** Starts an upload and sends only its first byte. */
function startUpload(identity: CertificateAndKey, sizeBytes: number) {
  const socket = connect({
    host: "127.0.0.1",
    port: port(),
    rejectUnauthorized: false,
    cert: identity.certificate,
    key: identity.privateKey,
  });
  socket.on("error", () => socket.destroy());
  socket.write(
    `PUT ${BACKUP_STORE_ROUTE}/${nameOf(1)} HTTP/1.1\r\nhost: vault\r\ncontent-length: ${sizeBytes}\r\n\r\nx`,
  );
  const status = new Promise<string>((resolve) => socket.once("data", (head) => resolve(String(head).slice(9, 12))));
  return { socket, status };
}

async function startAcceptedUpload(
  identity: CertificateAndKey,
  sizeBytes: number,
): Promise<ReturnType<typeof startUpload>> {
  const from = vault.machine.calls.length;
  const upload = startUpload(identity, sizeBytes);
  await until("its folder is looked at", async () =>
    vault.machine.calls.slice(from).some((call) => call.includes(RECEIVED_DIR)),
  );
  return upload;
}

test("the receiver keeps the newest backups encrypted, and they can be fetched after the sender dies", async () => {
  const shown = (await cctl("pki", "show")).out;
  for (const { fingerprint, address } of [n1, vault]) expect(shown).toContain(`${fingerprint}  ${address}`);
  await allowSenders();
  await configureReceiver(vault);
  n1.members.set("kine-state-backup.db", "more than one piece of the wire".repeat(100_000));
  const names: string[] = [];
  for (let day = 0; day < 3; day += 1) names.push((await runNextDay()).out.split(" ")[1] ?? "");
  const kept = names.slice(1).map((name) => `${RECEIVED_DIR}/from-shop/${name}`);
  expect((await cctl("backup", "list", "n1")).out).toContain(`node ${vault.address}`);
  vault.machine.boot();
  expect(vault.machine.paths(RECEIVED_DIR)).toEqual(kept);
  expect(vault.machine.paths().filter((path) => vault.machine.text(path)?.includes(PLAINTEXT_MARKER))).toEqual([]);

  await openNodes.shift()?.close();
  // Another sender uploads a file under the newest backup's name, and the dead sender is removed from the document.
  for (const name of [names[2] ?? "", nameOf(1)]) expect((await put(eve, name))[0]).toBe(200);
  await apply("vault", { backupStore: { senders: [] } });
  expect((await cctl("backup", "list", "vault")).out).toMatch(/SENDER\n[^]*from-eve +eve\n[^]*from-shop +shop\n/);
  expect((await cctl("backup", "fetch", "vault")).err).toContain("pass --sender eve or shop");
  expect((await cctl("backup", "fetch", "vault", nameOf(1))).err).toContain(
    "pass --sender for a backup that is listed with a sender",
  );
  expect((await cctl("backup", "fetch", "vault", nameOf(1), "--sender", "shop/../from-eve")).err).toContain(
    "vault: backup not found",
  );
  const fetched = await cctl("backup", "fetch", "vault", "--sender", "shop");
  expect(fetched.out).toStartWith(`${names[2]} (`);
  expect(fetched.out).toMatch(/is a valid backup\n.* by n1 /);
});

test("reports each wrong fingerprint with a hint, and still writes the backup to the local directory", async () => {
  // The backup is large enough that the refusal arrives while it is still being sent.
  n1.members.set("kine-state-backup.db", "x".repeat(12 * 1024 * 1024));
  await configureReceiver({ ...vault, fingerprint: n1.fingerprint });
  const other = (await runNextDay()).err;
  expect(other).toContain("presented a different certificate fingerprint than expected; no request was sent");
  expect(other).toContain(vault.fingerprint);
  expect(other).toContain("set backup.receiver.fingerprint to the fingerprint that `cctl pki show` lists");
  await configureReceiver(vault);
  expect((await runNextDay()).err).toContain(`add the fingerprint ${n1.fingerprint} to backupStore.senders`);
  expect((await cctl("status", "n1")).out).toMatch(/degraded[^]*does\s+not\s+accept\s+backups\s+from\s+this\s+node/);
  expect([n1.machine.paths("/var/corium/backups").length, vault.machine.paths(RECEIVED_DIR)]).toEqual([2, []]);
  await allowSenders();
  expect(await runNextDay()).toMatchObject({ status: 0 });
});

test("a backup does not count as stored if the receiver returns different data", async () => {
  const liar = await startScriptedNode(() => ({ body: { backups: "all of them" } }));
  try {
    await configureReceiver(liar);
    expect(await runNextDay()).toMatchObject({ status: 1, err: expect.stringContaining("the stored backup") });
    expect((await cctl("backup", "list", "n1")).out).toContain(
      "the receiver's response is not a valid list of backups",
    );
  } finally {
    await liar.close();
  }
});

test("a receiver's limit is reported, though it refuses while the backup is still being sent", async () => {
  n1.members.set("kine-state-backup.db", "x".repeat(12 * 1024 * 1024));
  // This is the error text of release 0.1.0.
  const error = "a backup has at most 268435456 bytes, and this one has 314572800";
  const keys = await mint();
  const older = await listenOnTls({
    ...keys,
    port: 0,
    address: "127.0.0.1",
    authenticate: () => localAdminIdentity("local"),
    handle: () => toFetchResponse(problem(413, error, { reason: "backup-too-large" })),
  });
  try {
    await configureReceiver({
      address: `127.0.0.1:${older.port}`,
      fingerprint: fingerprintOfPem(keys.certificate) ?? "",
    });
    const result = await runNextDay();
    expect([result.status, result.err]).toEqual([1, expect.stringMatching(new RegExp(`${error}`))]);
    expect(n1.machine.paths("/var/corium/backups")).toHaveLength(1);
  } finally {
    await older.close();
  }
});

test("a sender can access only its own backups, and nobody else can use the sender routes", async () => {
  await allowSenders();
  await put(bob, nameOf(1));
  for (const { method, path } of [...ALL_OPERATOR_ROUTES, { method: "POST", path: "/v1/enroll" } as const]) {
    expect([path, ...(await callReceiver(eve, method, path))]).toEqual([path, 403, "role"]);
  }
  expect(await callReceiver(eve, "GET", `${BACKUP_STORE_ROUTE}/../health`)).toEqual([403, "role"]);
  expect(await callReceiver(eve, "GET", BACKUP_STORE_ROUTE)).toEqual([200, '{"backups":[]}\n']);
  expect(await callReceiver(eve, "GET", `${BACKUP_STORE_ROUTE}/${nameOf(1)}`)).toEqual([404, "no-backup"]);
  await callReceiver(eve, "DELETE", `${BACKUP_STORE_ROUTE}/${nameOf(1)}`);
  const bad = [
    `..%2Ffrom-bob%2F${nameOf(1)}`,
    `${nameOf(1)}%0A`,
    `${nameOf(1)}%00`,
    "corium.db",
    nameOf(1).replace("n1", "n".repeat(200)),
  ];
  for (const name of bad) {
    for (const method of ["PUT", "GET", "DELETE"] as const) {
      expect(await callReceiver(eve, method, `${BACKUP_STORE_ROUTE}/${name}`, method === "PUT" ? "x" : "")).toEqual([
        400,
        "backup-name",
      ]);
    }
  }
  const stored = (file: string): string => operator.text(`/home/ann/.corium/${file}`) ?? "";
  const admin = { certificate: stored("client.crt"), privateKey: stored("client.key") };
  expect([await put(admin, nameOf(2)), (await put(stranger, nameOf(2)))[0]]).toEqual([[403, "role"], 401]);
  expect(vault.machine.paths(RECEIVED_DIR)).toEqual([`${RECEIVED_DIR}/from-bob/${nameOf(1)}`]);
  expect(await callReceiver(bob, "GET", `${BACKUP_STORE_ROUTE}/${nameOf(1)}`)).toEqual([200, "sealed"]);
});

test("enforces the limits on size, count and free space", async () => {
  await allowSenders({ maxPerSender: 2 });
  expect(await startUpload(eve, MAX_BACKUP_BYTES + 1).status).toBe("413");
  expect(await put(eve, nameOf(1), "")).toEqual([400, "body"]);
  for (const day of [1, 2, 2]) expect((await put(eve, nameOf(day)))[0]).toBe(200);
  expect(await put(eve, nameOf(3))).toEqual([409, "backup-count"]);

  // An upload in progress has its space reserved.
  vault.free.set("/var", Math.floor(1024 ** 3 / 5) + 1500);
  const slow = await startAcceptedUpload(eve, 1000);
  expect(await put(bob, nameOf(1), "x".repeat(1000))).toEqual([503, "backup-room"]);
  slow.socket.destroy();
  vault.free.set("/var", Math.floor(1024 ** 3 / 10) + 5);
  expect(await put(bob, nameOf(1))).toEqual([503, "backup-room"]);
  await allowSenders({ path: "/run/backups" });
  expect(await put(bob, nameOf(1))).toEqual([503, "backup-folder"]);
  expect((await cctl("backup", "list", "vault")).out).toContain(
    "not listed: /run/backups: the backup directory is not on a disk",
  );
  expect([vault.machine.paths(RECEIVED_DIR).length, vault.machine.paths("/run/backups")]).toEqual([2, []]);
});

test("a sender cannot fill k0s's filesystem to the eviction threshold, but may fill a separate disk further", async () => {
  for (const point of ["/var", "/srv/data"]) vault.free.set(point, Math.floor(1024 ** 3 * 0.15));
  await allowSenders();
  expect(await put(bob, nameOf(1))).toEqual([503, "backup-room"]);
  await allowSenders({ path: "/srv/data/received" });
  expect((await put(bob, nameOf(1)))[0]).toBe(200);
});

test("an upload that is interrupted or loses its authorization leaves no file, and a stalled one blocks no other sender", async () => {
  await allowSenders();
  const interrupted = await startAcceptedUpload(eve, 2);
  expect([await put(eve, nameOf(2)), (await put(bob, nameOf(2)))[0]]).toEqual([[429, "busy"], 200]);
  interrupted.socket.destroy();
  // Simulate the temporary file that a power loss leaves during a write.
  vault.machine.put(`${RECEIVED_DIR}/from-eve/${formatTemporaryFileName(nameOf(1), 7, 1)}`, "half");
  expect(await callReceiver(eve, "GET", BACKUP_STORE_ROUTE)).toEqual([200, '{"backups":[]}\n']);
  await until("it may send again", async () => (await put(eve, nameOf(2)))[0] === 200);

  const late = await startAcceptedUpload(eve, 2);
  await apply("vault", {});
  late.socket.write("x");
  expect(await late.status).toBe("401");
  expect(vault.machine.paths(RECEIVED_DIR)).toEqual(
    ["bob", "eve"].map((name) => `${RECEIVED_DIR}/from-${name}/${nameOf(2)}`),
  );
});
