/**
 * Tests the output and exit codes of k0s commands while k0s is not running. See test/contract/program.ts for using a
 * real k0s.
 */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import { withoutImageTag } from "../../lib/images/names.ts";
import { testNeeding } from "../runner/needs.ts";
import { SAMPLE_K0S_IMAGES } from "../support/fake-images.ts";
import { usesRealK0s, createK0sUnderTest } from "./program.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const k0s = await createK0sUnderTest();
afterAll(() => k0s.dispose());

describe("exit codes and texts", () => {
  test("version is one line, v<kubernetes>+k0s.<n>", async () => {
    const result = await k0s.run(["version"]);
    expect(result).toMatchObject({ exitCode: 0, stderr: "" });
    expect(result.stdout).toMatch(/^v\d+\.\d+\.\d+(?:-\w+(?:\.\d+)?)?\+k0s\.\d+(?:-sim)?\n$/);
  });
  test("airgap list-images --all prints the images that k0s/images/select.ts knows, one on each line", async () => {
    const stdin = "apiVersion: k0s.k0sproject.io/v1beta1\nkind: ClusterConfig\n";
    const { stdout } = await k0s.run(["airgap", "list-images", "--all", "--config", "-"], { stdin });
    expect(SAMPLE_K0S_IMAGES.map(withoutImageTag)).toEqual(
      expect.arrayContaining(stdout.trimEnd().split("\n").map(withoutImageTag)),
    );
  });
  testNeeding(["the stand-in"], "the simulator identifies itself in its version and help", async () => {
    expect((await k0s.run(["version"])).stdout).toContain("-sim");
    expect((await k0s.run([])).stdout).toContain("stand-in");
  });
  test.each([[["install"]], [["config"]], [["token"]], [["etcd"]], [["kubeconfig"]]])(
    "%p without a subcommand prints help and exits 0",
    async (argv) => {
      const result = await k0s.run(argv);
      expect(result.exitCode).toBe(0);
      expect(result.stdout).toContain("Usage:");
    },
  );
  test.each([
    ["an unknown command", ["frobnicate"], /^Error: unknown command "frobnicate" for "k0s"/],
    ["an unknown flag", ["status", "--frobnicate"], /^Error: unknown flag: --frobnicate/],
    ["a flag without its value", ["status", "--status-socket"], /^Error: flag needs an argument: --status-socket/],
  ])("%s is exit 1 with Error: on stderr and no usage", async (_name, argv, text) => {
    const result = await k0s.run(argv);
    expect(result).toMatchObject({ exitCode: 1, stdout: "" });
    expect(result.stderr).toMatch(text);
    expect(result.stderr).not.toContain("Usage:");
  });
});

describe("status of a k0s that does not run", () => {
  const socket = join(k0s.directory, "none.sock");
  test.each([[[]], [["-o", "json"]], [["-o", "yaml"]]])("with %p: nothing on stdout, exit 1", async (more) => {
    const result = await k0s.run(["status", "--status-socket", "/tmp/none/s.sock", ...more]);
    expect(result).toMatchObject({ exitCode: 1, stdout: "" });
    expect(result.stderr).toBe(
      `Error: status: can't get "status" via "/tmp/none/s.sock": Get "http://localhost/status": dial unix /tmp/none/s.sock: connect: no such file or directory\n`,
    );
  });
  test("a stale socket is connection refused", async () => {
    const stale = k0s.host(socket);
    await Bun.write(join(stale, "../x"), "");
    // Node unlinks a socket when it closes it, so kill the process to leave a stale one.
    const script = `require("node:net").createServer().listen(${JSON.stringify(stale)}, () => process.kill(process.pid, "SIGKILL"))`;
    await Bun.spawn([process.execPath, "-e", script]).exited;
    const result = await k0s.run(["status", "--status-socket", socket]);
    expect(result.exitCode).toBe(1);
    expect(result.stderr).toEndWith(`dial unix ${socket}: connect: connection refused\n`);
  });
  test("hangs on a socket that never responds, and ignores the first SIGTERM", async () => {
    const path = join(k0s.directory, "hang.sock");
    const server = createServer(() => undefined);
    await new Promise<void>((done) => {
      server.listen(k0s.host(path), () => done());
    });
    try {
      const statusCommand = k0s.start(["status", "--status-socket", path]);
      await once(server, "connection");
      expect(await Promise.race([statusCommand.stop(), Bun.sleep(1000)])).toBeUndefined();
      expect(await statusCommand.stop()).not.toBe(0);
    } finally {
      server.close();
    }
  });
});

test("the K0S variable selects a real k0s", () => {
  expect(usesRealK0s).toBe(process.env["K0S"] !== undefined);
});
