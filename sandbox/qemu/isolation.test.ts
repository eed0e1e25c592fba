// needs: root, network namespaces, gcc, stdio.h
/** Tests the library without QEMU. test/qemu/harness/vm.vm.test.ts tests it with a guest. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runOnSandboxHost } from "../container/process.ts";
import { startVmIsolation } from "./isolation.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-isolation-"));
const isolation = await startVmIsolation(directory, false);
afterAll(() => {
  isolation.close();
  rmSync(directory, { recursive: true });
});

/** Connects a UDP socket in a new network namespace, where 192.0.2.1 stands for the outside. */
async function connect(prefix: readonly string[], address: string): Promise<string> {
  const setup = 'ip link set lo up; ip address add 192.0.2.1 dev lo; exec "$@"';
  const client = ["env", "LC_ALL=C", "bash", "-c", `exec 3>/dev/udp/${address}/9 && echo connected`];
  const { stdout, stderr } = await runOnSandboxHost([
    "unshare",
    "--net",
    "sh",
    "-ec",
    setup,
    "-",
    ...prefix,
    ...client,
  ]);
  return `${stdout}${stderr}`;
}

test("a program connects only to loopback", async () => {
  expect(await connect([], "192.0.2.1")).toBe("connected\n");
  expect(await connect(isolation.enter, "192.0.2.1")).toContain("Network is unreachable");
  expect(await connect(isolation.enter, "127.0.0.1")).toBe("connected\n");
});

test("refuses a process that has not loaded the library", () => {
  expect(() => isolation.check(process.pid)).toThrow("could reach the internet");
});
