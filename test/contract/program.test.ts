/** Tests how a real k0s is kept away from the host. A script takes its place. */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import { testNeeding } from "../runner/needs.ts";
import { ENTER_CONTRACT_NETWORK } from "./network.ts";

const directory = mkdtempSync(join(tmpdir(), "k0s-program-"));
afterAll(() => rmSync(directory, { recursive: true }));
writeFileSync(join(directory, "k0s"), "#!/bin/sh\ncat /etc/resolv.conf\n", { mode: 0o755 });

/** Evaluates an expression with `k0s`, after a shell script has prepared new namespaces. Returns its value or error. */
function evaluate(expression: string, setup = "true"): Promise<string> {
  const code = `import { createK0sUnderTest } from ${JSON.stringify(join(import.meta.dir, "program.ts"))};
    let k0s;
    try { k0s = await createK0sUnderTest(); console.log(${expression}); } catch (error) { console.log(error.message); }
    await k0s?.dispose();`;
  const prepare = ["unshare", "--mount", "sh", "-ec", `cd "$0"; ${setup}; K0S=$0/k0s exec "$@"`, directory];
  return runProgramOrThrow([...ENTER_CONTRACT_NETWORK, ...prepare, process.execPath, "-e", code]);
}

testNeeding(["network namespaces"], "k0s can read a resolv.conf that links into /run", async () => {
  const setup = `cp -a /etc etc; ln -sfn ../run/stub etc/resolv.conf; mount --bind etc /etc
    mount -t tmpfs run /run; echo nameserver 127.0.0.53 >/run/stub`;
  expect(await evaluate('(await k0s.run(["version"])).stdout', setup)).toStartWith("nameserver 127.0.0.53");
});

testNeeding(["network namespaces"], "refuses to run beside another interface", async () => {
  const setup =
    "ip link add eth7 up type veth peer name eth8; ip link set eth8 up; ip address add 198.51.100.1/24 dev eth7";
  expect(await evaluate('"ran"', setup)).toContain("must not run as root in the network of eth");
});

testNeeding(["network namespaces"], "refuses to start a kubelet", async () => {
  for (const argv of [["worker"], ["controller", "--single"], ["controller", "--enable-worker=true"]])
    expect(await evaluate(`k0s.start(${JSON.stringify(argv)})`)).toContain("would change the host's sysctls");
});

testNeeding(["network namespaces"], "refuses to write a file of the host", async () => {
  expect(await evaluate(`k0s.write(${JSON.stringify(join(directory, "file"))}, "")`)).toContain("belongs to the host");
});
