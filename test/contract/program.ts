/**
 * Provides the k0s under test. `K0S=/path ./dev test test/contract/` uses a real k0s; otherwise the simulator is built.
 * The tests are the same for both. The simulator runs below a directory that acts as `/`. When run as root, a real k0s
 * gets a mount namespace with per-test directories wherever it writes, a no-op systemctl, and the network of network.ts.
 */
import { closeSync, cpSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { readFileOrEmpty } from "../../sandbox/container/process.ts";
import { buildK0sSimulator } from "../qemu/k0s-sim/build.ts";
import { checkContractNetwork } from "./network.ts";

export interface K0sCommandResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface K0sRunOptions {
  /** A local file that also receives the raw standard output. */
  readonly outputPath?: string;
  readonly stdin?: string | Uint8Array;
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

export interface K0sProcess {
  readonly pid: number;
  log(): Promise<string>;
  /** Sends SIGTERM, as systemd does, and returns the exit status. */
  stop(): Promise<number>;
  /** Resolves with the exit status when the process exits. */
  readonly exited: Promise<number>;
}

export interface K0sUnderTest {
  /** A fresh temporary directory. The simulator uses it as `/`. */
  readonly directory: string;
  /** Translates a path as k0s sees it into the path where the test can access it. */
  host(path: string): string;
  write(path: string, content: string): void;
  run(argv: readonly string[], options?: K0sRunOptions): Promise<K0sCommandResult>;
  start(argv: readonly string[], options?: K0sRunOptions): K0sProcess;
  dispose(): Promise<void>;
}

export const usesRealK0s = process.env["K0S"] !== undefined;

/** The directories that are private to each test. All others are shared with the machine. */
const PRIVATE_DIRECTORIES = ["/etc", "/opt", "/run", "/usr/libexec", "/var/lib"];
const isIsolated = usesRealK0s && process.getuid?.() === 0;

function prepareIsolatedRoot(directory: string): void {
  cpSync("/etc", join(directory, "etc"), { recursive: true, verbatimSymlinks: true });
  // With systemd-resolved, this file is a link into /run, which is empty here.
  rmSync(join(directory, "etc/resolv.conf"), { force: true });
  writeFileSync(join(directory, "etc/resolv.conf"), readFileOrEmpty("/etc/resolv.conf"));
  for (const privateDir of [...PRIVATE_DIRECTORIES, "/run/systemd/system", "/bin"])
    mkdirSync(join(directory, privateDir), { recursive: true });
  writeFileSync(join(directory, "bin/systemctl"), "#!/bin/sh\nexit 0\n", { mode: 0o755 });
}

/** Wraps a command in a private mount namespace. Every step uses exec, so signals reach k0s. */
const inMountNamespace = (directory: string, argv: readonly string[]): readonly string[] => [
  "unshare",
  "--mount",
  "--propagation",
  "private",
  "sh",
  "-ec",
  `for folder in ${PRIVATE_DIRECTORIES.join(" ")}; do mount --bind "$0$folder" $folder; done; exec "$@"`,
  directory,
  ...argv,
];

const startsKubelet = ([command, ...flags]: readonly string[]): boolean =>
  command === "worker" || (command === "controller" && flags.some((flag) => /^--(single|enable-worker)\b/.test(flag)));

/** Returns the given test prerequisites for a real k0s, and none for the simulator. */
export const realK0sPrerequisites = (...needs: readonly string[]): readonly string[] => (usesRealK0s ? needs : []);

let built: Promise<string> | undefined;

async function programPath(): Promise<string> {
  const realPath = process.env["K0S"];
  const hidden = isIsolated
    ? PRIVATE_DIRECTORIES.find((privateDir) => realPath?.startsWith(`${privateDir}/`))
    : undefined;
  if (hidden !== undefined) throw new Error(`K0S=${realPath}: each test has a ${hidden} of its own; put it elsewhere`);
  if (realPath !== undefined) return realPath;
  built ??= (async () => {
    const directory = mkdtempSync(join(tmpdir(), "k0s-sim-"));
    process.on("exit", () => {
      rmSync(directory, { recursive: true, force: true });
    });
    await buildK0sSimulator(directory);
    return join(directory, "usr/bin/k0s");
  })();
  return await built;
}

export async function createK0sUnderTest(): Promise<K0sUnderTest> {
  if (isIsolated) checkContractNetwork();
  const program = await programPath();
  const directory = mkdtempSync(join(tmpdir(), "k0s-contract-"));
  mkdirSync(join(directory, "etc/k0s/sim-faults"), { recursive: true });
  // Speed up the simulator, which otherwise waits as long as real k0s does.
  writeFileSync(join(directory, "etc/k0s/sim-faults/speed"), "20");
  if (isIsolated) prepareIsolatedRoot(directory);
  const running: K0sProcess[] = [];
  const isOwn = (path: string): boolean =>
    isIsolated && PRIVATE_DIRECTORIES.some((privateDir) => path.startsWith(`${privateDir}/`));
  const host = (path: string): string => (usesRealK0s && !isOwn(path) ? path : join(directory, path));
  const commandOf = (argv: readonly string[]): string[] => {
    if (isIsolated && startsKubelet(argv))
      throw new Error("a real kubelet would change the host's sysctls; use the simulator or a container test");
    return [...(isIsolated ? inMountNamespace(directory, [program, ...argv]) : [program, ...argv])];
  };
  const environment = (extra: K0sRunOptions["env"]): Record<string, string> => ({
    PATH: `${isIsolated ? `${directory}/bin:` : ""}${process.env["PATH"] ?? ""}`,
    HOME: "/root",
    ...(usesRealK0s ? {} : { K0S_SIM_ROOT: directory, K0S_SIM_BUN: process.execPath }),
    ...extra,
  });
  return {
    directory,
    host,
    write: (path, content) => {
      if (usesRealK0s && !isOwn(path)) throw new Error(`${path} belongs to the host, so a test must not write it`);
      mkdirSync(dirname(host(path)), { recursive: true });
      writeFileSync(host(path), content);
    },
    run: async (argv, options = {}) => {
      const child = Bun.spawn(commandOf(argv), {
        cwd: directory,
        env: environment(options.env),
        stdin: options.stdin === undefined ? "ignore" : Buffer.from(options.stdin),
        stdout: "pipe",
        stderr: "pipe",
        timeout: options.timeoutMs ?? 60_000,
        // k0s may ignore any weaker signal.
        killSignal: "SIGKILL",
      });
      const [stdout, stderr, exitCode] = await Promise.all([child.stdout.bytes(), child.stderr.text(), child.exited]);
      if (options.outputPath !== undefined) writeFileSync(options.outputPath, stdout);
      return { exitCode, stdout: Buffer.from(stdout).toString(), stderr };
    },
    start: (argv, options = {}) => {
      const log = join(directory, `log-${running.length}`);
      // k0s logs to stdout and ends with an error on stderr; the journal has both.
      const output = openSync(log, "a");
      const child = Bun.spawn(commandOf(argv), {
        cwd: directory,
        env: environment(options.env),
        stdin: "ignore",
        stdout: output,
        stderr: output,
      });
      closeSync(output);
      const started: K0sProcess = {
        pid: child.pid,
        log: () => Bun.file(log).text(),
        exited: child.exited,
        stop: async () => {
          child.kill("SIGTERM");
          return await child.exited;
        },
      };
      running.push(started);
      return started;
    },
    dispose: async () => {
      await Promise.all(running.map((each) => each.stop()));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
