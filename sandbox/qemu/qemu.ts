/** Starts QEMU for test VMs and for `./dev up`, and distinguishes QEMU's own faults from failures of the guest. */
import { closeSync, existsSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { QemuAccelerator } from "./accel.ts";
import { openQmp, type QmpClient } from "./qmp.ts";
import { attachSerial, connectUnix, EMULATOR_FAULT_MESSAGE, type SerialSession } from "./serial.ts";
import type { SoftwareTpm } from "./tpm.ts";

export interface QemuLaunchOptions {
  readonly name: string;
  readonly argv: readonly string[];
  /** The directory for QEMU's sockets. */
  readonly directory: string;
  /** The file that receives QEMU's command line and output. */
  readonly log: string;
  readonly accel: QemuAccelerator;
  /** Whether the VM has a second serial port, `tty1`. */
  readonly hasShell?: boolean;
  /** A TPM that is stopped when QEMU exits. */
  readonly tpm?: SoftwareTpm | undefined;
  /** If true, QEMU keeps running after this process exits. Otherwise the kernel kills it. */
  readonly isDetached?: boolean;
  /** Called right after QEMU is spawned, before any waiting. */
  readonly onStarted?: (pid: number) => void;
  /** Called before the guest runs its first instruction. */
  readonly onPaused?: (qmp: QmpClient, console: SerialSession, pid: number) => void;
  /** Called once if QEMU crashes or corrupts the guest by its own fault. QEMU is killed at that point. */
  readonly onBroken?: () => void;
}

export interface QemuProcess {
  readonly pid: number;
  readonly qmp: QmpClient;
  readonly console: SerialSession;
  readonly shell?: SerialSession;
  /** Resolves when QEMU has exited, after any call of `onBroken`. */
  readonly exited: Promise<void>;
  isGone(): boolean;
  kill(): void;
  /** Call this after a failure to learn whether a QEMU fault caused it. */
  wasBroken(): Promise<boolean>;
}

/** Thrown when a QEMU fault broke the VM. The same work may succeed on a new VM. */
export class EmulatorFaultError extends Error {
  override readonly name = "BrokenMachine";
  constructor() {
    super(EMULATOR_FAULT_MESSAGE);
  }
}

/** A guest cannot make QEMU exit with one of these signals. */
const CRASH_SIGNALS: ReadonlySet<unknown> = new Set(["SIGSEGV", "SIGABRT", "SIGBUS", "SIGILL", "SIGFPE", "SIGTRAP"]);
/** QEMU's sockets close shortly before the process exits. */
const EXIT_GRACE_MS = 1_000;
const SETPRIV_PATH = "/usr/bin/setpriv";

const running = new Set<() => void>();
process.on("exit", () => {
  for (const end of running) end();
});

/** Starts QEMU and returns once the VM is running. The console is attached first, so no output is lost. */
export async function launchQemu(options: QemuLaunchOptions): Promise<QemuProcess> {
  const { name, directory, log, tpm, isDetached = false } = options;
  writeFileSync(log, `${options.argv.join(" ")}\n`);
  const output = openSync(log, "a");
  const guard = !isDetached && existsSync(SETPRIV_PATH) ? [SETPRIV_PATH, "--pdeathsig", "KILL"] : [];
  const child = Bun.spawn([...guard, ...options.argv], {
    stdin: "ignore",
    stdout: output,
    stderr: output,
    detached: isDetached,
  });
  closeSync(output);
  options.onStarted?.(child.pid);
  if (isDetached) child.unref();
  const kill = (): void => child.kill("SIGKILL");
  const end = (): void => {
    kill();
    tpm?.stop();
  };
  if (!isDetached) running.add(end);
  let isBroken = false;
  const markBroken = (): void => {
    if (isBroken) return;
    isBroken = true;
    kill();
    options.onBroken?.();
  };
  const exited = child.exited.then(() => {
    running.delete(end);
    tpm?.stop();
    if (CRASH_SIGNALS.has(child.signalCode)) markBroken();
  });
  const isGone = (): boolean => child.exitCode !== null || child.signalCode !== null;
  try {
    const qmp = await openQmp(await connectUnix(join(directory, "qmp"), 20_000, isGone));
    // On a real CPU the same oops is a bug in the guest kernel, and must not be blamed on QEMU.
    const onFlaw = options.accel === "tcg" ? markBroken : undefined;
    const console = attachSerial(await connectUnix(join(directory, "tty0")), name, onFlaw);
    const shell =
      options.hasShell === true
        ? attachSerial(await connectUnix(join(directory, "tty1")), `${name} (ttyS1)`)
        : undefined;
    // QEMU was started with -S.
    options.onPaused?.(qmp, console, child.pid);
    await qmp.execute("cont");
    return {
      pid: child.pid,
      qmp,
      console,
      ...(shell === undefined ? {} : { shell }),
      exited,
      isGone,
      kill,
      wasBroken: async () => {
        await Promise.race([exited, Bun.sleep(EXIT_GRACE_MS)]);
        return isBroken;
      },
    };
  } catch (error) {
    kill();
    await exited;
    if (isBroken) throw new EmulatorFaultError();
    throw new Error(`QEMU failed to start: ${await Bun.file(log).text()}`, { cause: error });
  }
}

/** The total number of VMs that one task may use when QEMU faults force retries. */
export const MAX_VM_ATTEMPTS = 3;

/**
 * Repeats the attempt on a new VM while QEMU faults break it, up to MAX_VM_ATTEMPTS. The returned outcome can still be
 * a broken one.
 */
export async function retryOnEmulatorFault<T>(
  attempt: () => Promise<T>,
  { isBroken, again }: { readonly isBroken: (outcome: T) => boolean; readonly again: (outcome: T) => void },
): Promise<T> {
  for (let machine = 1; ; machine += 1) {
    const outcome = await attempt();
    if (machine === MAX_VM_ATTEMPTS || !isBroken(outcome)) return outcome;
    again(outcome);
  }
}
