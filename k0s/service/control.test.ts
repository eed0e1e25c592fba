import { expect, test } from "bun:test";
import { join } from "node:path";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import { ADMIN_KUBECONFIG_PATH } from "../paths.ts";
import {
  describeK0sFailure,
  explainApiServerNotReady,
  explainK0sNotReady,
  readK0sVersion,
  waitForCondition,
  waitUntilK0sReady,
} from "./control.ts";

const failed = (...lines: readonly string[]): string =>
  describeK0sFailure({
    argv: ["/usr/bin/k0s"],
    exitCode: 1,
    signal: null,
    stdout: "",
    stderr: `${lines.join("\n")}\n`,
    timedOut: false,
    truncated: false,
    durationMs: 1,
  });

const TRY = `E1224 19:36:07.081023 24109 memcache.go:265] "Unhandled Error" err="couldn't get current server API group list"`;
const REFUSED = "The connection to the server 127.0.0.1:6443 was refused - did you specify the right host or port?";

test.each([
  ["reports kubectl's final error instead of its retries", [TRY, TRY, REFUSED], REFUSED],
  [
    "skips warnings",
    ["Warning: v1 Endpoints is deprecated", "Error from server (Forbidden): no"],
    "Error from server (Forbidden): no",
  ],
  [
    "skips the etcd client's JSON warnings",
    [`{"level":"warn","msg":"retrying"}`, "Error: etcdserver: request timed out"],
    "etcdserver: request timed out",
  ],
  [
    "uses the last line if k0s printed only log lines",
    [`time="1" level=info msg="a"`, `time="2" level=fatal msg="b"`],
    `time="2" level=fatal msg="b"`,
  ],
  ["reports the exit code if there is no output", [], "exited with code 1"],
])("%s", (_name, lines, expected) => {
  expect(failed(...lines)).toBe(expected);
});

test("names only the failing checks of an API server that is not ready", async () => {
  const status = await Bun.file(join(import.meta.dir, "../testdata/status-controller.json")).text();
  const checks = ["[+]ping ok", "[-]etcd failed: reason withheld", "[+]informer-sync ok"];
  const more = [
    "[-]poststarthook/rbac/bootstrap-roles failed: reason withheld",
    "[+]shutdown ok",
    "readyz check failed",
  ];
  const body = JSON.stringify([...checks, ...more].join("\n"));
  const stderr = `Error from server (InternalError): an error on the server (${body}) has prevented the request from succeeding\n`;
  const k0s = fakeK0s({ on: { status, kubectl: { exitCode: 1, stderr } } }).program;
  expect(await explainK0sNotReady(fakeHost({ programs: { k0s } }))).toBe(
    "the API server is not ready: failing checks: etcd, rbac/bootstrap-roles",
  );
});

test("a wait probes again as soon as its quick check passes, and no more often until then", async () => {
  const host = fakeHost();
  const startMs = host.clock.monotonicMs();
  const elapsedMs = () => host.clock.monotonicMs() - startMs;
  const probedAtMs: number[] = [];
  const waited = await waitForCondition(
    { host, report: () => undefined },
    {
      what: "the API server",
      timeoutMs: 60_000,
      quickCheck: async () => elapsedMs() >= 11_500,
      probe: async () => ok(probedAtMs.push(elapsedMs()) && elapsedMs() >= 11_500 ? undefined : "not ready"),
    },
  );
  expect(waited.ok).toBe(true);
  expect(probedAtMs).toEqual([0, 5_000, 10_000, 11_500]);
});

test("runs a k0s command only every ten seconds while the API server is not ready", async () => {
  const ranAtMs: number[] = [];
  const k0s = fakeK0s();
  k0s.on("*", () => {
    ranAtMs.push(host.clock.monotonicMs());
    return k0sError("not running");
  });
  const units = { "k0scontroller.service": { activeState: "active" } };
  const host = fakeHost({ programs: { k0s: k0s.program }, units });
  const waited = await waitUntilK0sReady(
    { host, report: () => undefined },
    { unit: "k0scontroller", timeoutMs: 25_000 },
  );
  expect(waited).toMatchObject({ error: { code: "timeout", message: expect.stringContaining("not running") } });
  expect(ranAtMs.map((atMs) => atMs - (ranAtMs[0] ?? 0))).toEqual([0, 10_000, 20_000]);
});

test("does not run k0s status while a starting k0s has not opened its socket", async () => {
  const status = await Bun.file(join(import.meta.dir, "../testdata/status-controller.json")).text();
  const host = fakeHost({ programs: { k0s: fakeK0s({ isAlwaysUp: true, on: { status } }).program } });
  host.put("/run/k0s/k0s.yaml", "");
  expect(await explainK0sNotReady(host)).toBe("k0s status: k0s is not listening on its status socket");
  expect(host.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
  host.put("/run/k0s/status.sock", "");
  expect(await explainK0sNotReady(host)).toBeUndefined();
});

test.each([
  [
    "lists failing checks",
    ok({ status: 500, url: "", body: Buffer.from("[+]ping ok\n[-]etcd failed: reason withheld\n") }),
    "the API server is not ready: failing checks: etcd",
  ],
  ["is not started yet", fail("refused", "connection refused"), "the API server is not ready: connection refused"],
  ["is too slow for a direct request", fail("timeout", "timed out"), undefined],
])("runs kubectl only if a direct request is inconclusive: the API server %s", async (name, response, expected) => {
  const host = fakeHost({ programs: { k0s: fakeK0s({ isAlwaysUp: true }).program } });
  host.put(name === "is not started yet" ? "/run/k0s/k0s.yaml" : "/run/k0s/status.sock", "");
  const pem = (type: string) => btoa(`-----BEGIN ${type}-----\nAA==\n-----END ${type}-----\n`);
  const cluster = { server: "https://localhost:6443", "certificate-authority-data": pem("CERTIFICATE") };
  const user = { "client-certificate-data": pem("CERTIFICATE"), "client-key-data": pem("PRIVATE KEY") };
  host.put(ADMIN_KUBECONFIG_PATH, JSON.stringify({ clusters: [{ cluster }], users: [{ user }] }));
  expect(await explainApiServerNotReady({ ...host, http: async () => response })).toBe(expected);
  expect(host.calls.some((call) => call.includes("kubectl"))).toBe(expected === undefined);
});

test("repeats a quick check less often on a machine where it is slow", async () => {
  const host = fakeHost();
  let checks = 0;
  const quickCheck = async (): Promise<boolean> => {
    checks += 1;
    await host.clock.sleep(2_000);
    return false;
  };
  await waitForCondition(
    { host, report: () => undefined },
    { what: "k0s", timeoutMs: 100_000, quickCheck, probe: async () => ok("starting") },
  );
  expect(checks).toBe(16);
});

test("reads the version from a k0s that takes a minute to start", async () => {
  const host = fakeHost({
    programs: {
      k0s: ({ timeoutMs = 0 }) => (timeoutMs > 60_000 ? "v1.36.3+k0s.2\n" : { exitCode: null, timedOut: true }),
    },
  });
  expect(await readK0sVersion(host)).toEqual(ok("v1.36.3+k0s.2"));
});
