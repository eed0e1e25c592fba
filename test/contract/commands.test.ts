/** What k0s says and how it exits when it does not run; see test/contract/program.ts for a real one. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { testNeeding } from "../runner/needs.ts";
import { isReal, openProgram } from "./program.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const k0s = await openProgram();
afterAll(() => k0s.dispose());

describe("exit codes and texts", () => {
  test("version is one line, v<kubernetes>+k0s.<n>", async () => {
    const ran = await k0s.run(["version"]);
    expect(ran).toMatchObject({ exitCode: 0, stderr: "" });
    expect(ran.stdout).toMatch(/^v\d+\.\d+\.\d+(?:-\w+(?:\.\d+)?)?\+k0s\.\d+(?:-sim)?\n$/);
  });
  testNeeding(["the stand-in"], "the stand-in says in version and help that it is one", async () => {
    expect((await k0s.run(["version"])).stdout).toContain("-sim");
    expect((await k0s.run([])).stdout).toContain("stand-in");
  });
  test.each([[["install"]], [["config"]], [["token"]], [["etcd"]], [["kubeconfig"]]])(
    "%p without a subcommand prints help and exits 0",
    async (argv) => {
      const ran = await k0s.run(argv);
      expect(ran.exitCode).toBe(0);
      expect(ran.stdout).toContain("Usage:");
    },
  );
  test.each([
    ["an unknown command", ["frobnicate"], /^Error: unknown command "frobnicate" for "k0s"/],
    ["an unknown flag", ["status", "--frobnicate"], /^Error: unknown flag: --frobnicate/],
    ["a flag without its value", ["status", "--status-socket"], /^Error: flag needs an argument: --status-socket/],
  ])("%s is exit 1 with Error: on stderr and no usage", async (_name, argv, text) => {
    const ran = await k0s.run(argv);
    expect(ran).toMatchObject({ exitCode: 1, stdout: "" });
    expect(ran.stderr).toMatch(text);
    expect(ran.stderr).not.toContain("Usage:");
  });
});

describe("status of a k0s that does not run", () => {
  const socket = join(k0s.directory, "none.sock");
  test.each([[[]], [["-o", "json"]], [["-o", "yaml"]]])("with %p: nothing on stdout, exit 1", async (more) => {
    const ran = await k0s.run(["status", "--status-socket", "/tmp/none/s.sock", ...more]);
    expect(ran).toMatchObject({ exitCode: 1, stdout: "" });
    expect(ran.stderr).toBe(
      `Error: status: can't get "status" via "/tmp/none/s.sock": Get "http://localhost/status": dial unix /tmp/none/s.sock: connect: no such file or directory\n`,
    );
  });
  test("a stale socket is connection refused", async () => {
    const stale = k0s.host(socket);
    await Bun.write(join(stale, "../x"), "");
    // Node unlinks a socket that it closes: a process that is killed leaves it.
    const script = `require("node:net").createServer().listen(${JSON.stringify(stale)}, () => process.kill(process.pid, "SIGKILL"))`;
    await Bun.spawn([process.execPath, "-e", script]).exited;
    const ran = await k0s.run(["status", "--status-socket", socket]);
    expect(ran.exitCode).toBe(1);
    expect(ran.stderr).toEndWith(`dial unix ${socket}: connect: connection refused\n`);
  });
  test("a socket that never answers is the caller's to give up on, and SIGTERM is not enough", async () => {
    const path = join(k0s.directory, "hang.sock");
    const server = createServer(() => undefined);
    await new Promise<void>((done) => {
      server.listen(k0s.host(path), () => done());
    });
    try {
      const asking = k0s.start(["status", "--status-socket", path]);
      await once(server, "connection");
      expect(await Promise.race([asking.stop(), Bun.sleep(1000)])).toBeUndefined();
      expect(await asking.stop()).not.toBe(0);
    } finally {
      server.close();
    }
  });
});

test("tests of a real k0s are asked for by K0S", () => {
  expect(isReal).toBe(process.env["K0S"] !== undefined);
});
