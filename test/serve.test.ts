/** Tests the compiled `corium serve` as systemd runs it: its environment, signals and exit codes. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { connect as connectTcp } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";

import { ensureFingerprintKey } from "../apply/fingerprint-key.ts";
import { nodePaths } from "../lib/core/paths.ts";
import { formatTemporaryFileName } from "../lib/core/temporary.ts";
import { realRandom } from "../lib/host/random.ts";
import { parseOperatorCa } from "../lib/pki/authority.ts";
import { createOperatorCa, issueClientCertificate } from "../lib/pki/issue.ts";
import { verifyClientCertificate } from "../lib/pki/verify.ts";
import { openState } from "../state/open.ts";
import { type TestDaemon, createDaemonHarness, writeBootstrappedState } from "./support/daemon.ts";
import { damageDatabase } from "./support/damaged-database.ts";
import { unwrap } from "./support/unwrap.ts";
import { sha256Of } from "../lib/core/sha256.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const program = createDaemonHarness();
const { folder, corium, newStateDir, start, stop } = program;
beforeAll(() => program.build(), 120_000);
afterAll(() => program.dispose());

describe("the environment", () => {
  test.each([
    "NODE_TLS_REJECT_UNAUTHORIZED",
    "NODE_OPTIONS",
    "NODE_EXTRA_CA_CERTS",
    "SSLKEYLOGFILE",
    "BUN_CONFIG_VERBOSE_FETCH",
  ])("with %s it refuses to start and creates nothing", async (name) => {
    const daemon = await start(undefined, { [name]: "" });
    expect(await daemon.child.exited).toBe(1);
    expect(daemon.said()).toContain(name);
    expect(existsSync(daemon.stateDir)).toBe(false);
  });

  test("config files in its working directory are ignored", async () => {
    const cwd = join(folder, "planted");
    mkdirSync(cwd);
    writeFileSync(join(cwd, ".env"), "NODE_TLS_REJECT_UNAUTHORIZED=0\n");
    writeFileSync(join(cwd, "bunfig.toml"), 'preload = ["./evil.ts"]\n');
    writeFileSync(join(cwd, "evil.ts"), `require("node:fs").writeFileSync("${cwd}/ran", "");\n`);
    const daemon = await start(undefined, {}, cwd);
    expect(daemon.port).toBeGreaterThan(0);
    expect(existsSync(join(cwd, "ran"))).toBe(false);
    expect(await stop(daemon)).toBe(0);
  });
});

describe("its lifecycle", () => {
  test("exits with 0 on SIGTERM without waiting for its clients", async () => {
    const daemon = await start();
    const idle = connectTcp(daemon.port, "127.0.0.1");
    idle.on("error", () => {});
    await new Promise((resolve) => idle.once("connect", resolve));
    // This connection never times out, so a daemon that waited for its clients would never exit.
    const busy = connectTls({ host: "127.0.0.1", port: daemon.port, rejectUnauthorized: false });
    const requests = setInterval(() => busy.write("GET /v1/health HTTP/1.1\r\nhost: node\r\n\r\n"), 200);
    busy.on("error", () => {}).on("close", () => clearInterval(requests));
    await once(busy, "data");
    await once(busy, "data");
    expect(await stop(daemon)).toBe(0);
  });

  test("keeps its claim code and fingerprint after a kill and restart", async () => {
    const first = await start();
    const { code, fingerprint } = first.enrollment();
    expect(fingerprint).toBe(first.fingerprint);
    await stop(first, "SIGKILL");
    const second = await start(first.stateDir);
    expect(second.fingerprint).toBe(first.fingerprint);
    expect(second.enrollment().code).toBe(code ?? "");
    await stop(second);
  });

  test("serves the document from the file after being killed between writing and recording it", async () => {
    const first = await start();
    await stop(first, "SIGKILL");
    const partialFile = join(first.stateDir, formatTemporaryFileName("config.yaml", first.child.pid, 1));
    writeFileSync(partialFile, "role: sin");
    writeFileSync(join(first.stateDir, "config.yaml"), "role: single\nnode: {name: sent}\n");
    const second = await start(first.stateDir);
    expect(existsSync(partialFile)).toBe(false);
    const { status, body } = await second.get("/v1/config");
    expect(status).toBe(200);
    expect(body["document"]).toBe("role: single\nnode: {name: sent}\n");
    await stop(second);
  });

  test("a second daemon on the same port reports that the port is in use, and shows no claim code", async () => {
    const first = await start();
    const stateDir = newStateDir();
    const child = Bun.spawn(
      [corium, "serve", "--state-dir", stateDir, "--address", "127.0.0.1", "--port", String(first.port)],
      {
        env: { PATH: process.env["PATH"] ?? "", TMPDIR: folder },
        stderr: "pipe",
        stdout: "ignore",
      },
    );
    expect(await child.exited).toBe(1);
    expect(await child.stderr.text()).toContain(`port ${first.port} is in use`);
    expect([first.stateDir, stateDir].map((each) => existsSync(`${each}/run/enrolment.json`))).toEqual([true, false]);
    await stop(first);
  });
});

describe("API settings in the document", () => {
  const withDocument = (text: string): string => {
    const stateDir = newStateDir();
    mkdirSync(stateDir);
    writeFileSync(join(stateDir, "config.yaml"), text);
    return stateDir;
  };

  test("the API turned off: exit 78, no port, no key", async () => {
    const daemon = await start(withDocument("role: single\napi: {enabled: false}\n"));
    expect(await daemon.child.exited).toBe(78);
    expect(existsSync(join(daemon.stateDir, "api"))).toBe(false);
  });

  test("insecure: no code is shown", async () => {
    const daemon = await start(withDocument("role: single\napi: {enabled: true, insecure: true}\n"));
    while (daemon.enrollment().code !== undefined) await Bun.sleep(20);
    expect(daemon.enrollment().fingerprint).toBe(daemon.fingerprint);
    await stop(daemon);
  });
});

test("a node cannot be claimed during a reset, even though it has no owner", async () => {
  for (const name of ["reset.json", "reset-erasing"]) {
    const stateDir = newStateDir();
    mkdirSync(stateDir);
    writeFileSync(join(stateDir, name), "");
    const daemon = await start(stateDir);
    expect([name, existsSync(join(stateDir, "run/enrolment.json"))]).toEqual([name, false]);
    const claim = { method: "POST", body: "{}", tls: { rejectUnauthorized: false } };
    expect((await fetch(`https://127.0.0.1:${daemon.port}/v1/enroll`, claim)).status).toBe(409);
    expect(await stop(daemon)).toBe(0);
  }
});

test.each([
  ["started without an owner accepts a claim with its code", true, 200],
  ["an older release installed without an owner accepts no claim", false, 409],
])("a node in service that %s", async (_, isOpen, status) => {
  const stateDir = newStateDir();
  writeBootstrappedState(stateDir, "role: single\n", {
    also: ({ meta }) => (isOpen ? meta.set("late-claim", "true") : undefined),
  });
  const daemon = await start(stateDir);
  const { certificate } = await createOperatorCa({ commonName: "operators", nowMs: Date.now(), random: realRandom });
  expect(existsSync(join(stateDir, "run/enrolment.json"))).toBe(isOpen);
  const response = await fetch(`https://127.0.0.1:${daemon.port}/v1/enroll`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ code: isOpen ? daemon.enrollment().code : "0000-0000", operatorCA: certificate }),
    tls: { rejectUnauthorized: false },
  });
  expect([response.status, existsSync(join(stateDir, "run/enrolment.json"))]).toEqual([status, false]);
  expect(await stop(daemon)).toBe(0);
});

describe("a bootstrapped node", () => {
  /** Creates a state directory as bootstrap leaves it, with one rendered file. */
  const createBootstrappedState = (): { readonly stateDir: string; readonly rendered: string } => {
    const stateDir = newStateDir();
    const rendered = join(stateDir, "etc/k0s.yaml");
    mkdirSync(join(stateDir, "etc"), { recursive: true });
    writeFileSync(rendered, "spec: {}\n");
    writeBootstrappedState(stateDir, "role: single\n", { rendered: { [rendered]: sha256Of("spec: {}\n") } });
    return { stateDir, rendered };
  };
  /** Waits for an event. The five-minute poll would find the change too, but only after the test has timed out. */
  const waitForEvent = async (daemon: TestDaemon, kind: string, path: string): Promise<string> => {
    for (;;) {
      const response = await fetch("http://localhost/v1/events", { unix: join(daemon.stateDir, "run/api.sock") });
      const found = (await response.text()).split("\n").filter((line) => line.includes(kind) && line.includes(path));
      if (found[0] !== undefined) return found[0];
      await Bun.sleep(100);
    }
  };

  test("reports manual edits promptly and does not revert them", async () => {
    const { stateDir, rendered } = createBootstrappedState();
    const daemon = await start(stateDir);
    const config = join(stateDir, "config.yaml");
    writeFileSync(
      config,
      "role: single\nupgrades: { automatic: download, source: { url: https://localhost/corium } }\n",
    );
    await waitForEvent(daemon, "config-pending", config);
    writeFileSync(config, "role: single\n");
    await waitForEvent(daemon, "config-in-sync", "");
    writeFileSync(`${rendered}.new`, "spec: { mine: true }\n");
    renameSync(`${rendered}.new`, rendered);
    await waitForEvent(daemon, "config-drifted", rendered);
    const { body } = await daemon.get("/v1/config/status");
    expect(body).toMatchObject({ state: "drifted", reasons: [{ code: "file-changed", path: rendered }] });
    expect(readFileSync(rendered, "utf8")).toBe("spec: { mine: true }\n");
    await stop(daemon);
  });
});

describe("a database that can't be used", () => {
  test("with a marker but no database, the daemon is degraded, refuses claims and creates no database", async () => {
    const stateDir = newStateDir();
    mkdirSync(stateDir);
    writeFileSync(join(stateDir, "bootstrapped"), "");
    const daemon = await start(stateDir);
    expect((await daemon.get("/v1/health")).body).toMatchObject({ status: "degraded" });
    expect(await daemon.get("/v1/operations")).toMatchObject({ status: 503, body: { reason: "state-lost" } });
    expect(existsSync(join(stateDir, "run/enrolment.json"))).toBe(false);
    expect(existsSync(join(stateDir, "corium.db"))).toBe(false);
    const response = await fetch(`https://127.0.0.1:${daemon.port}/v1/enroll`, {
      method: "POST",
      body: "{}",
      tls: { rejectUnauthorized: false },
    });
    expect(response.status).toBe(503);
    expect(await stop(daemon)).toBe(0);
  });

  test("with a damaged database, the copy decides who may read the status, and nobody gets the document", async () => {
    const common = { nowMs: Date.now(), random: realRandom };
    const authority = await createOperatorCa({ commonName: "operators", ...common });
    const issue = (name: string) => issueClientCertificate({ authority, name, role: "admin", ...common });
    const [alice, bob] = [await issue("alice"), await issue("bob")];
    const ca = unwrap(parseOperatorCa(authority.certificate));
    const { issuer, serial } = unwrap(verifyClientCertificate(new X509Certificate(bob.certificate).raw, ca));
    const stateDir = newStateDir();
    writeBootstrappedState(stateDir, "role: single\n", {
      also({ claim, meta }) {
        ensureFingerprintKey(meta, realRandom);
        claim.record({ operatorCA: authority.certificate, fingerprint: "SHA256:ca", atMs: 1, by: "enroll" });
        claim.revoke(issuer, serial, 1);
      },
    });
    damageDatabase(stateDir);
    const daemon = await start(stateDir);
    const get = async ({ certificate: cert, privateKey: key }: typeof alice, path: string) => {
      const tls = { cert, key, rejectUnauthorized: false };
      const response = await fetch(`https://127.0.0.1:${daemon.port}${path}`, { tls, keepalive: false });
      return [response.status, await response.text()];
    };
    expect(await get(alice, "/v1/node")).toEqual([200, expect.stringContaining("press k")]);
    expect(await get(bob, "/v1/node")).toEqual([401, expect.stringContaining("revoked")]);
    expect(await get(alice, "/v1/config")).toEqual([503, expect.stringContaining("press k")]);
    expect(await stop(daemon)).toBe(0);
  });

  test("without a baseline, the daemon refuses operations and checks a proposed baseline document", async () => {
    const stateDir = newStateDir();
    mkdirSync(stateDir);
    const paths = { ...nodePaths(stateDir), config: join(stateDir, "config.yaml") };
    const opened = openState(paths);
    if (!opened.ok) throw new Error(opened.error.message);
    opened.value.close();
    writeFileSync(paths.marker, "");
    const daemon = await start(stateDir);
    expect(await daemon.get("/v1/operations")).toMatchObject({ status: 503, body: { reason: "no-baseline" } });
    expect(existsSync(join(stateDir, "run/enrolment.json"))).toBe(false);
    const adopt = async (document: string): Promise<{ readonly status: number; readonly reason?: unknown }> => {
      const response = await fetch("http://localhost/v1/baseline?dryRun=true", {
        unix: join(stateDir, "run/api.sock"),
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ document }),
      });
      return { status: response.status, reason: ((await response.json()) as Record<string, unknown>)["reason"] };
    };
    expect(await adopt("rolle: single\n")).toEqual({ status: 400, reason: "invalid-document" });
    // This machine is not a node, so there is no k0s to query.
    expect(await adopt("role: single\n")).toMatchObject({ status: 503 });
    expect(await stop(daemon)).toBe(0);
  });

  test("an operation that a killed program left running is closed by the next start", async () => {
    const stateDir = newStateDir();
    const script = `
      import { openState } from "${join(import.meta.dir, "../state/open.ts")}";
      const state = openState(${JSON.stringify(nodePaths(stateDir))}).value;
      const begun = state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
      console.log(begun.value.id);
      process.kill(process.pid, "SIGKILL");`;
    const child = Bun.spawn(["bun", "-e", script], { stdout: "pipe", stderr: "inherit" });
    const id = (await child.stdout.text()).trim();
    const daemon = await start(stateDir);
    const { body } = await daemon.get(`/v1/operations/${id}`);
    expect(body["phase"]).toBe("failed");
    expect(body["failureReason"]).toContain("interrupted because the machine or the Corium process stopped");
    await stop(daemon);
  });
});
