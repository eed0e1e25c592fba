/** Runs a software TPM 2 (swtpm) for one start of a VM. Its state persists in `directory`, like that of a real TPM. */
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";

export interface SoftwareTpm {
  readonly socket: string;
  /** Stops swtpm. It normally exits with QEMU, so this matters only if QEMU never started. */
  stop(): void;
}

const START_TIMEOUT_MS = 10_000;

/** Starts swtpm. Call this before each start of QEMU, because swtpm exits when QEMU does. */
export async function startSoftwareTpm(directory: string, runtimeDirectory: string): Promise<SoftwareTpm> {
  // swtpm changes its working directory, so it needs absolute paths.
  const state = resolve(directory);
  mkdirSync(state, { recursive: true });
  const socket = join(resolve(runtimeDirectory), "swtpm.sock");
  const pidFile = join(resolve(runtimeDirectory), "swtpm.pid");
  rmSync(socket, { force: true });
  const argv = ["swtpm", "socket", "--tpm2", "--tpmstate", `dir=${state}`, "--ctrl", `type=unixio,path=${socket}`];
  const swtpm = Bun.spawn([...argv, "--flags", "startup-clear", "--daemon", "--pid", `file=${pidFile}`], {
    stdin: "ignore",
    stdout: "ignore",
    stderr: "pipe",
  });
  const [stderr, exitCode] = await Promise.all([swtpm.stderr.text(), swtpm.exited]);
  if (exitCode !== 0) throw new Error(`swtpm failed to start: exit status ${exitCode}\n${stderr}`);
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (!existsSync(socket) || !existsSync(pidFile)) {
    if (performance.now() > deadline) throw new Error("timed out waiting for swtpm to create its socket");
    await Bun.sleep(20);
  }
  const pid = Number(readFileSync(pidFile, "utf8").trim());
  return {
    socket,
    stop() {
      try {
        // The PID may have been reused, so check that it still belongs to swtpm.
        if (readFileSync(`/proc/${pid}/comm`, "utf8").trim() === "swtpm") process.kill(pid, "SIGTERM");
      } catch {
        // The process is gone.
      }
    },
  };
}
