import { expect, test } from "bun:test";
import type { Host } from "../../lib/core/ports.ts";
import { fail } from "../../lib/core/app-error.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { fakeCluster } from "../../test/support/fake-cluster.ts";
import {
  createFakeBootstrapServices,
  createFakeJoinToken,
  createFirstBootMachine,
  readFakeBootstrapStatus,
} from "../../test/support/first-boot.ts";
import { runBootstrap } from "./bootstrap.ts";

const WORKER = `role: worker
node: {name: w1}
cluster: {endpoint: 192.0.2.10}
join: {tokenFrom: {file: /var/lib/corium/token, waitFor: 30m}}
`;

/** Each case makes the host wait for something, and calls `stop` as SIGTERM would. */
const WAITS: Readonly<Record<string, (host: Host, stop: () => void) => Partial<Host>>> = {
  "the join token is missing": (host, stop) => ({
    files: {
      ...host.files,
      async readText(path, options) {
        if (path !== "/var/lib/corium/token") return host.files.readText(path, options);
        stop();
        return fail("ENOENT", "not found");
      },
    },
  }),
  "the cluster refuses connections": (_, stop) => ({
    async http() {
      setImmediate(stop);
      return fail("refused", "connection refused");
    },
  }),
  "the cluster does not respond to a request": (_, stop) => ({ http: () => new Promise(() => setImmediate(stop)) }),
  "a program is running, which systemd ends too": (host, stop) => ({
    async exec(request) {
      if (request.argv[1] !== "install") return host.exec(request);
      stop();
      const output = { stdout: "", stderr: "", timedOut: false, truncated: false, durationMs: 1 };
      return { ...output, argv: request.argv, exitCode: null, signal: "SIGTERM" };
    },
  }),
  "systemd is starting k0s, and cancels the job": (host, stop) => ({
    systemd: {
      ...host.systemd,
      async start(unit, options) {
        if (!unit.startsWith("k0s")) return host.systemd.start(unit, options);
        stop();
        return fail("systemd", "the job was canceled");
      },
    },
  }),
};

test.each(Object.entries(WAITS))("stops without a failure and resumes later when %s", async (name, makeWait) => {
  const node = createFirstBootMachine(WORKER);
  node.host.setHttp(fakeCluster().http);
  const { clock } = node.host;
  const ca = await createOperatorCa({ commonName: "cluster", nowMs: clock.nowMs(), random: realRandom });
  node.host.put("/var/lib/corium/token", createFakeJoinToken("kubelet-bootstrap", ca.certificate));
  const stopping = new AbortController();
  let stoppedAtMs: number | undefined;
  const stop = (): void => {
    stoppedAtMs ??= clock.monotonicMs();
    stopping.abort();
  };
  const services = createFakeBootstrapServices(node, { signal: stopping.signal });
  expect(await runBootstrap({ ...services, host: { ...services.host, ...makeWait(services.host, stop) } })).toBe(1);
  // The fake clock advances with every sleep.
  expect(stoppedAtMs).toBe(clock.monotonicMs());
  expect(readFakeBootstrapStatus(node)?.state).toBe(name === "the cluster refuses connections" ? "waiting" : "running");
  expect(node.state.events.last().filter(({ severity }) => severity === "error")).toEqual([]);
  expect(node.state.operations.running()?.steps.map(({ state }) => state)).not.toContain("failed");

  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(node.state.operations.list().map(({ phase }) => phase)).toEqual(["succeeded"]);
});
