/**
 * Tests access to the compiled `corium serve`: with curl as docs/guides/monitoring.md describes, and by a user whose
 * certificate is revoked.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { realRandom } from "../lib/host/random.ts";
import { createNodeCertificate } from "../lib/pki/issue.ts";
import { createLegacyServerCertificate } from "./support/mint-server.ts";
import { testNeeding } from "./runner/needs.ts";
import { type TestDaemon, createDaemonHarness, writeServerCertificate } from "./support/daemon.ts";
import { type FakeHost, fakeHost } from "./support/fake-host.ts";
import { parseBlockCommands, readGuideCodeBlocks } from "./support/guides.ts";
import { type CctlResult, runCctl } from "./support/run-cctl.ts";
import { sendRawTlsRequests } from "./fuzz/tls-client.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const program = createDaemonHarness();
beforeAll(() => program.build(), 120_000);
afterAll(() => program.dispose());

interface ClaimedNode {
  readonly daemon: TestDaemon;
  readonly operator: FakeHost;
  readonly cctl: (line: string) => Promise<CctlResult>;
}

/** Starts a daemon and enrolls it as `node1`. */
async function startClaimedNode(stateDir?: string): Promise<ClaimedNode> {
  const daemon = await program.start(stateDir);
  const operator = fakeHost({ nowMs: Date.now() });
  const cctl = (line: string): Promise<CctlResult> => runCctl(operator, line.split(" "));
  await cctl("pki init");
  const proof = `--code ${daemon.enrollment().code} --fingerprint ${daemon.fingerprint}`;
  expect((await cctl(`enroll 127.0.0.1:${daemon.port} ${proof} --name node1`)).status).toBe(0);
  return { daemon, operator, cctl };
}

async function withCertificate(mint: typeof createLegacyServerCertificate, nowMs: number): Promise<string> {
  const stateDir = program.newStateDir();
  writeServerCertificate(stateDir, await mint({ hostname: "corium", nowMs, random: realRandom }));
  return stateDir;
}

const page = await readGuideCodeBlocks("docs/guides/monitoring.md");
const findCodeBlock = (start: string): string =>
  page.find(({ text }) => text.startsWith(start))?.text ?? "no such block";
const NEXT_YEAR_MS = Date.now() + 365 * 86_400_000;

for (const [what, stateDir, name] of [
  ["a new node", async () => undefined, /^[0-9a-f]{16}\.corium\.internal$/],
  [
    "a node whose clock was a year ahead",
    () => withCertificate(createNodeCertificate, NEXT_YEAR_MS),
    /\.corium\.internal$/,
  ],
  ["a node of the first release", () => withCertificate(createLegacyServerCertificate, Date.now()), /^corium$/],
] as const) {
  testNeeding(["curl"], `the documented curl command verifies ${what}, and no other`, async () => {
    const { daemon, operator, cctl } = await startClaimedNode(await stateDir());
    let printed = "";
    for (const [, ...argv] of page.filter(({ kind }) => kind === "sh").flatMap(parseBlockCommands)) {
      const result = await cctl(argv.join(" "));
      expect([argv, result.status, result.err]).toEqual([argv, 0, ""]);
      printed = result.out;
    }
    const serverName = /is issued for (\S+)/.exec(printed)?.[1] ?? "";
    expect(serverName).toMatch(name);
    const localize = (text: string, port = daemon.port): string =>
      text.replaceAll("10.0.0.5:7443", `127.0.0.1:${port}`).replaceAll("3f9c1a7be2d04c58.corium.internal", serverName);
    for (const start of ["curl ", "scrape_configs:"]) expect(printed).toContain(localize(findCodeBlock(start)));

    const cwd = mkdtempSync(join(program.folder, "curl-"));
    mkdirSync(join(cwd, "monitor/nodes"), { recursive: true });
    for (const file of ["monitor/client.crt", "monitor/client.key", "monitor/nodes/node1.crt"]) {
      writeFileSync(join(cwd, file), operator.text(file) ?? "");
    }
    const curl = async (line: string): Promise<readonly [number, string]> => {
      const child = Bun.spawn(["sh", "-c", line], { cwd, env: { PATH: process.env["PATH"] ?? "" }, stderr: "ignore" });
      return [await child.exited, await child.stdout.text()];
    };
    expect(await curl(localize(findCodeBlock("curl ")))).toEqual([0, expect.stringContaining("corium_build_info{")]);
    // curl exits with 60 if it cannot verify the peer's certificate.
    const other = await program.start(await stateDir());
    expect(await curl(localize(findCodeBlock("curl "), other.port))).toEqual([60, ""]);
    expect(await curl(localize(findCodeBlock("curl ")).replace("https://", "https://x"))).toEqual([60, ""]);
    await Promise.all([program.stop(daemon), program.stop(other)]);
  });
}

test("reports that curl cannot use an old certificate dated by a wrong clock", async () => {
  const { daemon, cctl } = await startClaimedNode(await withCertificate(createLegacyServerCertificate, NEXT_YEAR_MS));
  const result = await cctl("pki export node1");
  expect([result.status, result.err]).toEqual([1, expect.stringContaining("was created while the clock was wrong")]);
  await program.stop(daemon);
});

test("a damaged client certificate is named, and nothing is exported", async () => {
  const operator = fakeHost({ files: { "store/client.crt": "half" } });
  const result = await runCctl(operator, ["pki", "export", "--dir", "store"]);
  expect([result.status, result.err]).toEqual([4, expect.stringContaining("no CA with a matching client certificate")]);
});

test("revocation closes the certificate's open connections before responding, and survives a daemon kill", async () => {
  const { daemon, operator, cctl } = await startClaimedNode();
  const pairOf = async (name: string) => {
    await cctl(`pki issue --to ${name} --name ${name} --role admin`);
    return {
      certificate: operator.text(`${name}/client.crt`) ?? "",
      privateKey: operator.text(`${name}/client.key`) ?? "",
    };
  };
  const [bob, eve] = [await pairOf("bob"), await pairOf("eve")];
  /** Opens a connection, sends a request head and resolves once response headers arrive. */
  const open = async ({ certificate: cert, privateKey: key }: typeof bob, head: string) => {
    const socket = connect({ host: "127.0.0.1", port: daemon.port, cert, key, rejectUnauthorized: false });
    let received = "";
    const until = (wanted: RegExp): Promise<void> =>
      new Promise((resolve) => socket.on("data", () => wanted.test(received) && resolve()));
    socket.on("error", () => undefined).on("data", (chunk: Buffer) => (received += chunk.toString()));
    const closed = new Promise<number>((resolve) => socket.once("close", () => resolve(performance.now())));
    socket.write(`${head}\r\nhost: node\r\n\r\n`);
    await until(/\r\n\r\n/);
    return { socket, closed, until, received: () => received };
  };
  const revokeEveBody = JSON.stringify({
    certificates: [{ serial: new X509Certificate(eve.certificate).serialNumber }],
  });
  const [idle, stream, sending, bystander] = await Promise.all([
    open(bob, "GET /v1/health HTTP/1.1"),
    open(bob, "GET /v1/audit?follow=true HTTP/1.1"),
    open(
      bob,
      `POST /v1/ca/revoke HTTP/1.1\r\nexpect: 100-continue\r\ncontent-type: application/json\r\ncontent-length: ${revokeEveBody.length}`,
    ),
    open(eve, "GET /v1/audit?follow=true HTTP/1.1"),
  ]);
  const revocationLogged = bystander.until(/"outcome":"revoked /);

  const startMs = performance.now();
  expect((await cctl("pki revoke bob --yes")).out).toContain("notified; closed 3 open connections");
  idle.socket.write("GET /v1/health HTTP/1.1\r\nhost: node\r\n\r\n");
  sending.socket.write(revokeEveBody);
  const closedAt = await Promise.all([idle.closed, stream.closed, sending.closed]);
  process.stderr.write(
    `3 connections were closed ${Math.round(Math.max(...closedAt) - startMs)} ms after cctl pki revoke began\n`,
  );
  // The revoked connections receive nothing more: no refusal, and not the audit entry that is written before the
  // response.
  const statuses = [idle, stream, sending].map(({ received }) => received().match(/HTTP\/1\.1 \d+/g));
  expect(statuses).toEqual([["HTTP/1.1 200"], ["HTTP/1.1 200"], ["HTTP/1.1 100"]]);
  expect(stream.received()).not.toContain("revoked");
  await revocationLogged;
  bystander.socket.destroy();

  await program.stop(daemon, "SIGKILL");
  const again = await program.start(daemon.stateDir);
  const statusOf = async (credentials: typeof bob) =>
    (await sendRawTlsRequests({ port: again.port, credentials }, ["GET /v1/health"]))[0]?.status;
  expect([await statusOf(bob), await statusOf(eve), again.fingerprint]).toEqual([401, 200, daemon.fingerprint]);
  const serial = new X509Certificate(bob.certificate).serialNumber.toLowerCase();
  expect((await again.get("/v1/ca/revoked")).body).toMatchObject({
    revoked: [{ serial, issuer: "CN=Corium operators" }],
  });
  await program.stop(again);
});
