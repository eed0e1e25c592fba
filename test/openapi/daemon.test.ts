/**
 * Tests the compiled `corium serve` as a third-party client sees it: its responses against its OpenAPI document, and
 * the example client in docs/guides/use-the-api.md.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import committed from "../../api/openapi.json";
import { ALL_OPERATOR_ROUTES } from "../../supervisor/server/routes/all.ts";
import { type TestDaemon, createDaemonHarness, writeBootstrappedState } from "../support/daemon.ts";
import { fakeHost } from "../support/fake-host.ts";
import { readGuideCodeBlocks, repositoryRoot } from "../support/guides.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type RecordedHttpResponse, findOpenApiViolations } from "./validate-response.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const program = createDaemonHarness();
const { folder } = program;
const operator = fakeHost({ nowMs: Date.now() });
let daemon: TestDaemon;

async function cctl(line: string): Promise<void> {
  const { status, err } = await runCctl(operator, line.split(" "));
  if (status !== 0) throw new Error(`cctl ${line}: ${err}`);
}

beforeAll(async () => {
  program.build();
  const unclaimed = await program.start();
  const { port, fingerprint, stateDir } = unclaimed;
  await cctl("pki init");
  await cctl(
    `enroll 127.0.0.1:${port} --code ${unclaimed.enrollment().code} --fingerprint ${fingerprint} --name node1`,
  );
  await program.stop(unclaimed);
  writeBootstrappedState(stateDir, "role: single\n");
  daemon = await program.start(stateDir);
  await cctl(`trust 127.0.0.1:${daemon.port}`);
}, 120_000);
afterAll(() => program.dispose());

async function request(method: string, path: string, more: RequestInit = {}): Promise<RecordedHttpResponse> {
  const response = await fetch(`http://localhost${path}`, {
    unix: join(daemon.stateDir, "run/api.sock"),
    method,
    ...more,
  });
  const recorded = { status: response.status, headers: response.headers, text: await response.text() };
  expect(findOpenApiViolations(method, path, recorded)).toEqual([]);
  return recorded;
}

test("serves the committed OpenAPI document with its own version", async () => {
  const { text } = await request("GET", "/v1/openapi.json");
  expect(JSON.parse(text)).toEqual({ ...committed, info: { ...committed.info, version: "1.2.3" } });
});

test("every GET response matches the OpenAPI document", async () => {
  const succeeded: string[] = [];
  for (const { id, path } of ALL_OPERATOR_ROUTES.filter(({ method }) => method === "GET")) {
    const { status, text } = await request("GET", path.replaceAll(/:\w+/g, "none"));
    if (status === 200 && text !== "") succeeded.push(id);
  }
  // The other routes need k0s, systemd or an installed disk, so they return errors here.
  expect(succeeded).toContainValues([
    "getHealth",
    "getNode",
    "getConfig",
    "getConfigStatus",
    "getMetrics",
    "listOperations",
  ]);
  expect(succeeded).toContainValues(["listEvents", "listAudit", "listServices", "getTime", "getCaNonce"]);
});

test("a plan, a 304 and the error responses match the OpenAPI document", async () => {
  const plan = async (body: string, headers: Record<string, string> = {}): Promise<number> => {
    const sent = { body, headers: { "content-type": "application/json", ...headers } };
    return (await request("POST", "/v1/config?dryRun=true", sent)).status;
  };
  const same = JSON.stringify({ document: "role: single\n" });
  expect(await plan(same)).toBe(200);
  expect(await plan(JSON.stringify({ document: "rolle: single\n" }))).toBe(400);
  expect(await plan(JSON.stringify({ document: "role: single\ncluster: { name: other }\n" }))).toBe(409);
  expect(await plan(same, { "if-match": '"other"' })).toBe(412);
  expect(await plan(same, { "content-type": "text/plain" })).toBe(415);
  expect((await request("GET", `/v1/health?x=${"y".repeat(20_000)}`)).status).toBe(414);
  expect((await request("GET", "/v1/health", { headers: { x: "y".repeat(20_000) } })).status).toBe(431);
  const etag = (await request("GET", "/v1/config")).headers.get("etag") ?? "";
  const notModified = await request("GET", "/v1/config", { headers: { "if-none-match": etag } });
  expect([notModified.status, notModified.headers.get("content-length")]).toEqual([304, null]);
});

async function bun(...argv: readonly string[]): Promise<{ readonly status: number; readonly said: string }> {
  const child = Bun.spawn([process.execPath, ...argv], { cwd: folder, stdout: "pipe", stderr: "pipe" });
  const [out, err, status] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  return { status, said: out + err };
}

test("the client of docs/guides/use-the-api.md is generated, compiles, and reads the status over TLS", async () => {
  const [steps, client] = (await readGuideCodeBlocks("docs/guides/use-the-api.md")).slice(-2);
  const guideCommands = (start: string): readonly string[] =>
    (steps?.text.split("\n") ?? []).filter((line) => line.startsWith(start)).map((line) => line.slice(start.length));
  for (const line of guideCommands("cctl ")) await cctl(line);
  for (const name of ["client.crt", "client.key", "nodes/node1.crt"]) {
    await Bun.write(join(folder, "monitor", name), operator.text(`monitor/${name}`) ?? "");
  }
  // This replaces `bun add` with the packages from bun.lock.
  symlinkSync(join(repositoryRoot, "node_modules"), join(folder, "node_modules"));
  await Bun.write(join(folder, "api/openapi.json"), (await request("GET", "/v1/openapi.json")).text);
  const [generator = "", ...args] = guideCommands("bun x ").join().split(" ");
  expect(await bun(`node_modules/.bin/${generator}`, ...args)).toMatchObject({ status: 0 });

  const { compilerOptions } = (await Bun.file(join(repositoryRoot, "tsconfig.json")).json()) as {
    compilerOptions: object;
  };
  await Bun.write(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  await Bun.write(join(folder, "status.ts"), client?.text ?? "");
  expect(await bun("check", "status.ts")).toMatchObject({ status: 0 });
  await Bun.write(join(folder, "slip.ts"), client?.text.replace("booted.version", "booted.release") ?? "");
  expect((await bun("check", "slip.ts")).said).toContain("Property 'release' does not exist");

  const said = `${hostname()} is in-service, and runs 1.2.3\n`;
  expect(await bun("status.ts", `127.0.0.1:${daemon.port}`)).toEqual({ status: 0, said });
  const another = await program.start();
  expect((await bun("status.ts", `127.0.0.1:${another.port}`)).said).toContain("UNABLE_TO_VERIFY_LEAF_SIGNATURE");
});
