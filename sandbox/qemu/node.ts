/** Drives a node under test from outside, through its console and through cctl. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeAnswer } from "../../api/wire.ts";
import type { Vm } from "./vm.ts";

const repository = join(import.meta.dir, "../..");
export const cctlPath = join(repository, "out/cctl");

/** cctl exits with this code when the node is unreachable (docs/guides/use-cctl.md). */
const EXIT_UNREACHABLE = 3;
const MAX_POLL_PAUSE_MS = 10_000;

/**
 * Matches the console line with the enroll command, which appears once the machine has an address. The console shows
 * the code and the fingerprint earlier.
 */
export const CLAIM_LINE_PATTERN =
  /claim with: cctl enroll \S+ --code ([0-9A-Z]{4}-[0-9A-Z]{4}) --fingerprint (SHA256:[A-Za-z0-9+/]{43})/;

export interface CctlRunResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Removes the lines that cctl prints whenever a step is slow, which depends on the load of the host. */
export const withoutHeartbeat = (stderr: string): string => stderr.replaceAll(/^cctl: still running after .*\n/gm, "");

/** A virtual machine, whose API is forwarded to this host, or a container node, which is reached at its own address. */
export type EnrollableMachine = Pick<Vm, "console"> & (Pick<Vm, "port"> | { readonly address: string });

const apiAddressOf = (machine: EnrollableMachine): string =>
  "address" in machine ? machine.address : `127.0.0.1:${machine.port(7443)}`;

/** A simulated operator who runs cctl with a private, temporary store. */
export interface TestCctlUser {
  readonly directory: string;
  /** The argv and the environment that start cctl, for a test that needs the process itself. */
  readonly launch: { readonly command: readonly string[]; readonly env: Readonly<Record<string, string>> };
  /** Runs cctl without a terminal. Pass `--yes` to commands that would ask for confirmation. */
  cctl(argv: readonly string[], timeoutMs?: number, stdin?: string): Promise<CctlRunResult>;
  /** Runs cctl and returns its standard output. Throws if cctl fails. */
  must(argv: readonly string[], timeoutMs?: number): Promise<string>;
  /**
   * Claims the node with the code and fingerprint from its console, and sends the document if there is one. cctl then
   * knows the node as `name`.
   */
  enroll(vm: EnrollableMachine, name: string, timeoutMs: number, document?: string): Promise<void>;
  /**
   * Returns the node's status, or undefined if cctl fails. Calls are spaced out, because an emulated machine that is
   * polled nonstop has little time for anything else.
   */
  status(name: string): Promise<NodeAnswer | undefined>;
  /** Waits until the node reports that it is bootstrapped and in service. Throws after the timeout. */
  waitInService(name: string, timeoutMs: number): Promise<NodeAnswer>;
  /** Scrapes /metrics as Prometheus would, with the operator's certificate. */
  metrics(vm: Pick<Vm, "port">): Promise<string>;
  dispose(): void;
}

/**
 * While all services are starting, a report can arrive too late. The status then omits that report, and its health
 * check says "could not be read".
 */
export const areAllChecksRead = ({ health }: NodeAnswer): boolean =>
  health.checks.every(({ message }) => message !== "could not be read");

/**
 * Waits while the console shows the provisioning phase; reading the console puts no load on the machine. The wait is
 * short because the console may belong to an earlier boot.
 */
async function waitWhileProvisioning(vm: EnrollableMachine | undefined): Promise<void> {
  const phase = (): string | undefined =>
    vm?.console
      .text()
      .match(/(?<=^phase: )[a-z-]+/gm)
      ?.at(-1);
  for (let second = 0; second < 45 && phase() === "provisioning"; second += 1) await Bun.sleep(1000);
}

/** Creates an operator with a new CA. `command` is the argv that starts cctl, and defaults to out/cctl. */
export async function createTestCctlUser({
  command,
}: { readonly command?: readonly string[] } = {}): Promise<TestCctlUser> {
  if (command === undefined && !existsSync(cctlPath))
    throw new Error("out/cctl does not exist; build it with: bun iso/compile.ts");
  const directory = mkdtempSync(join(tmpdir(), "corium-operator-"));
  const launch = {
    command: command ?? [cctlPath],
    env: { PATH: process.env["PATH"] ?? "", HOME: directory, CORIUM_DIR: join(directory, "store"), NO_COLOR: "1" },
  };
  const cctl: TestCctlUser["cctl"] = async (argv, timeoutMs = 180_000, stdin) => {
    const child = Bun.spawn([...launch.command, ...argv], {
      cwd: directory,
      env: launch.env,
      stdin: stdin === undefined ? "ignore" : Buffer.from(stdin),
      stdout: "pipe",
      stderr: "pipe",
      timeout: timeoutMs,
    });
    const [stdout, stderr, exitCode] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
    return { exitCode, stdout, stderr };
  };
  const must: TestCctlUser["must"] = async (argv, timeoutMs) => {
    const result = await cctl(argv, timeoutMs);
    if (result.exitCode !== 0)
      throw new Error(`cctl ${argv.join(" ")}: exit ${result.exitCode}\n${result.stdout}${result.stderr}`);
    return result.stdout;
  };
  const enrolled = new Map<string, EnrollableMachine>();
  const nextPollAtMs = new Map<string, number>();
  const status: TestCctlUser["status"] = async (name) => {
    await Bun.sleep(Math.max(0, (nextPollAtMs.get(name) ?? 0) - performance.now()));
    const startedMs = performance.now();
    const result = await cctl(["status", name, "--output", "json"], 60_000);
    nextPollAtMs.set(name, performance.now() + Math.min(3 * (performance.now() - startedMs), MAX_POLL_PAUSE_MS));
    return result.exitCode === 0 ? (JSON.parse(result.stdout) as NodeAnswer) : undefined;
  };
  await must(["pki", "init", "--name", "tester"]);
  await must(["backup", "key"]);
  return {
    directory,
    launch,
    cctl,
    must,
    status,
    enroll: async (vm, name, timeoutMs, document) => {
      const deadline = performance.now() + timeoutMs;
      enrolled.set(name, vm);
      const [, code = "", fingerprint = ""] = await vm.console.expect(CLAIM_LINE_PATTERN, timeoutMs);
      const address = apiAddressOf(vm);
      const argv = ["enroll", address, "--code", code, "--fingerprint", fingerprint, "--name", name, "--yes"];
      if (document !== undefined) {
        writeFileSync(join(directory, `${name}.yaml`), document);
        argv.push("--config", `${name}.yaml`);
      }
      for (;;) {
        const result = await cctl(argv, 300_000);
        if (result.exitCode === 0) return;
        // An emulated machine that shares the host with another one can be slower than cctl's timeout.
        if (result.exitCode !== EXIT_UNREACHABLE || performance.now() > deadline)
          throw new Error(`cctl ${argv.join(" ")}: exit ${result.exitCode}\n${result.stdout}${result.stderr}`);
        await Bun.sleep(1000);
      }
    },
    waitInService: async (name, timeoutMs) => {
      const deadline = performance.now() + timeoutMs;
      let last: NodeAnswer | undefined;
      for (;;) {
        const node = await status(name);
        if (node?.bootstrapped === true && node.phase === "in-service" && areAllChecksRead(node)) return node;
        last = node ?? last;
        if (performance.now() > deadline)
          throw new Error(`${name} is not in service after ${timeoutMs / 1000} s: ${JSON.stringify(last)}`);
        if (node?.phase === "provisioning") await waitWhileProvisioning(enrolled.get(name));
        await Bun.sleep(1000);
      }
    },
    metrics: async (vm) => {
      const [cert, key] = ["client.crt", "client.key"].map((file) =>
        readFileSync(join(directory, "store", file), "utf8"),
      );
      // The server certificate is not verified here: nodes are identified by fingerprint, and cctl checks that.
      const tls = { cert, key, rejectUnauthorized: false };
      const headers = { "cache-control": "no-cache" };
      const response = await fetch(`https://127.0.0.1:${vm.port(7443)}/metrics`, { tls, headers });
      if (!response.ok) throw new Error(`/metrics: status ${response.status}`);
      return response.text();
    },
    dispose: () => {
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
