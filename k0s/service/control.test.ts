import { expect, test } from "bun:test";
import { join } from "node:path";
import { fakeHost } from "../../test/support/fake-host.ts";
import { failureOf, whatIsMissing } from "./control.ts";

const failed = (...lines: readonly string[]): string =>
  failureOf({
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
  ["kubectl's tries were told in place of what it says", [TRY, TRY, REFUSED], REFUSED],
  [
    "a warning is not what failed",
    ["Warning: v1 Endpoints is deprecated", "Error from server (Forbidden): no"],
    "Error from server (Forbidden): no",
  ],
  [
    "etcd's client warns in JSON",
    [`{"level":"warn","msg":"retrying"}`, "Error: etcdserver: request timed out"],
    "etcdserver: request timed out",
  ],
  [
    "k0s that only logs says why at its end",
    [`time="1" level=info msg="a"`, `time="2" level=fatal msg="b"`],
    `time="2" level=fatal msg="b"`,
  ],
  ["it says nothing", [], "it exited with 1"],
])("%s", (_name, lines, said) => {
  expect(failed(...lines)).toBe(said);
});

test("an API server that waits for one thing was quoted with the thirty that are fine", async () => {
  const status = await Bun.file(join(import.meta.dir, "../testdata/status-controller.json")).text();
  const checks = ["[+]ping ok", "[-]etcd failed: reason withheld", "[+]informer-sync ok"];
  const more = [
    "[-]poststarthook/rbac/bootstrap-roles failed: reason withheld",
    "[+]shutdown ok",
    "readyz check failed",
  ];
  const body = JSON.stringify([...checks, ...more].join("\n"));
  const stderr = `Error from server (InternalError): an error on the server (${body}) has prevented the request from succeeding\n`;
  const k0s = ({ argv }: { readonly argv: readonly string[] }) =>
    argv.includes("status") ? { stdout: status } : { exitCode: 1, stderr };
  expect(await whatIsMissing(fakeHost({ programs: { k0s } }))).toBe(
    "the API server is not ready: it waits for etcd, rbac/bootstrap-roles",
  );
});
