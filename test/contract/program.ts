/**
 * The k0s under test: `K0S=/path bun test test/contract` takes a real one, otherwise the stand-in is built. The tests
 * are the same. The stand-in runs below a folder that stands for `/`; a real one, where root starts it, in a mount
 * namespace that has folders of the test where k0s writes, and a systemctl that does nothing.
 */
import { closeSync, cpSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { buildStandIn } from "../qemu/k0s-sim/build.ts";

export interface Ran {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  /** A file of this machine that gets the standard output too, byte for byte. */
  readonly outputPath?: string;
  readonly stdin?: string | Uint8Array;
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

export interface Running {
  readonly pid: number;
  log(): Promise<string>;
  /** SIGTERM, as systemd does; gives the exit status. */
  stop(): Promise<number>;
  /** Until it ends by itself. */
  readonly exited: Promise<number>;
}

export interface Program {
  /** A fresh folder; for the stand-in it stands for `/`. */
  readonly directory: string;
  /** A path of the host, where the test finds it. */
  host(path: string): string;
  write(path: string, content: string): void;
  run(argv: readonly string[], options?: RunOptions): Promise<Ran>;
  start(argv: readonly string[], options?: RunOptions): Running;
  dispose(): Promise<void>;
}

export const isReal = process.env["K0S"] !== undefined;

/** The folders that each test has for itself; the rest is the machine's. */
const OWN_FOLDERS = ["/etc", "/opt", "/run", "/usr/libexec", "/var/lib"];
const isApart = isReal && process.getuid?.() === 0 && Bun.which("unshare") !== null;

function makeWorld(directory: string): void {
  cpSync("/etc", join(directory, "etc"), { recursive: true, verbatimSymlinks: true });
  for (const folder of [...OWN_FOLDERS, "/run/systemd/system", "/bin"])
    mkdirSync(join(directory, folder), { recursive: true });
  writeFileSync(join(directory, "bin/systemctl"), "#!/bin/sh\nexit 0\n", { mode: 0o755 });
}

/** The same process from `unshare` to k0s: signals reach it. */
const apart = (directory: string, argv: readonly string[]): readonly string[] => [
  "unshare",
  "--mount",
  "--propagation",
  "private",
  "sh",
  "-ec",
  `for folder in ${OWN_FOLDERS.join(" ")}; do mount --bind "$0$folder" $folder; done; exec "$@"`,
  directory,
  ...argv,
];

/** What only a real one needs. */
export const realNeeds = (...needs: readonly string[]): readonly string[] => (isReal ? needs : []);

let built: Promise<string> | undefined;

async function programPath(): Promise<string> {
  const given = process.env["K0S"];
  const hidden = isApart ? OWN_FOLDERS.find((folder) => given?.startsWith(`${folder}/`)) : undefined;
  if (hidden !== undefined) throw new Error(`K0S=${given}: each test has a ${hidden} of its own; put it elsewhere`);
  if (given !== undefined) return given;
  built ??= (async () => {
    const directory = mkdtempSync(join(tmpdir(), "k0s-sim-"));
    process.on("exit", () => {
      rmSync(directory, { recursive: true, force: true });
    });
    await buildStandIn(directory);
    return join(directory, "usr/bin/k0s");
  })();
  return await built;
}

export async function openProgram(): Promise<Program> {
  const program = await programPath();
  const directory = mkdtempSync(join(tmpdir(), "k0s-contract-"));
  mkdirSync(join(directory, "etc/k0s/sim-faults"), { recursive: true });
  // Its waits are as long as k0s's own otherwise.
  writeFileSync(join(directory, "etc/k0s/sim-faults/speed"), "20");
  if (isApart) makeWorld(directory);
  const running: Running[] = [];
  const isOwn = (path: string): boolean => isApart && OWN_FOLDERS.some((folder) => path.startsWith(`${folder}/`));
  const host = (path: string): string => (isReal && !isOwn(path) ? path : join(directory, path));
  const commandOf = (argv: readonly string[]): string[] => [
    ...(isApart ? apart(directory, [program, ...argv]) : [program, ...argv]),
  ];
  const environment = (extra: RunOptions["env"]): Record<string, string> => ({
    PATH: `${isApart ? `${directory}/bin:` : ""}${process.env["PATH"] ?? ""}`,
    HOME: "/root",
    ...(isReal ? {} : { K0S_SIM_ROOT: directory, K0S_SIM_BUN: process.execPath }),
    ...extra,
  });
  return {
    directory,
    host,
    write: (path, content) => {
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
        // k0s may take no notice of anything less.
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
      const started: Running = {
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
