/**
 * Starting QEMU, and telling what it broke by itself from what a guest did: for the machines of the tests and for that of
 * `./dev up`.
 */
import { closeSync, existsSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Accel } from "./accel.ts";
import { openQmp, type Qmp } from "./qmp.ts";
import { attachSerial, connectUnix, EMULATOR_FLAW_SAID, type Serial } from "./serial.ts";
import type { Tpm } from "./tpm.ts";

export interface Launch {
  readonly name: string;
  readonly argv: readonly string[];
  /** Holds its sockets. */
  readonly directory: string;
  /** Gets its command line, and what it says. */
  readonly log: string;
  readonly accel: Accel;
  /** A second serial port: `tty1`. */
  readonly hasShell?: boolean;
  /** Ends with it. */
  readonly tpm?: Tpm | undefined;
  /** QEMU goes on when this program ends; else the kernel ends it then. */
  readonly isDetached?: boolean;
  /** Called before anything is waited for. */
  readonly onStarted?: (pid: number) => void;
  /** Called once, when it has broken the machine by itself; it is ended then. */
  readonly onBroken?: () => void;
}

export interface Qemu {
  readonly pid: number;
  readonly qmp: Qmp;
  readonly console: Serial;
  readonly shell?: Serial;
  /** When it has ended, and `onBroken` was called if it was to be. */
  readonly exited: Promise<void>;
  isGone(): boolean;
  kill(): void;
  /** To be asked when something failed. */
  wasBroken(): Promise<boolean>;
}

/** Whatever was to be done on it may go well on another one. */
export class BrokenMachine extends Error {
  override readonly name = "BrokenMachine";
  constructor() {
    super(EMULATOR_FLAW_SAID);
  }
}

/** No guest ends its machine by one of these. */
const CRASHES: ReadonlySet<unknown> = new Set(["SIGSEGV", "SIGABRT", "SIGBUS", "SIGILL", "SIGFPE", "SIGTRAP"]);
/** Its sockets close a moment before it has ended. */
const ENDING_MS = 1_000;
const GUARD = "/usr/bin/setpriv";

const running = new Set<() => void>();
process.on("exit", () => {
  for (const end of running) end();
});

/** The machine runs when this returns; not one byte of its console is missed. */
export async function launchQemu(launch: Launch): Promise<Qemu> {
  const { name, directory, log, tpm, isDetached = false } = launch;
  writeFileSync(log, `${launch.argv.join(" ")}\n`);
  const output = openSync(log, "a");
  const guard = !isDetached && existsSync(GUARD) ? [GUARD, "--pdeathsig", "KILL"] : [];
  const child = Bun.spawn([...guard, ...launch.argv], {
    stdin: "ignore",
    stdout: output,
    stderr: output,
    detached: isDetached,
  });
  closeSync(output);
  launch.onStarted?.(child.pid);
  if (isDetached) child.unref();
  const kill = (): void => child.kill("SIGKILL");
  const end = (): void => {
    kill();
    tpm?.stop();
  };
  if (!isDetached) running.add(end);
  let isBroken = false;
  const breaks = (): void => {
    if (isBroken) return;
    isBroken = true;
    kill();
    launch.onBroken?.();
  };
  const exited = child.exited.then(() => {
    running.delete(end);
    tpm?.stop();
    if (CRASHES.has(child.signalCode)) breaks();
  });
  const isGone = (): boolean => child.exitCode !== null || child.signalCode !== null;
  try {
    const qmp = await openQmp(await connectUnix(join(directory, "qmp"), 20_000, isGone));
    // On a real processor it is a bug of the guest's kernel, and stays one.
    const onFlaw = launch.accel === "tcg" ? breaks : undefined;
    const console = attachSerial(await connectUnix(join(directory, "tty0")), name, onFlaw);
    const shell =
      launch.hasShell === true
        ? attachSerial(await connectUnix(join(directory, "tty1")), `${name} (ttyS1)`)
        : undefined;
    // QEMU was started with -S.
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
        await Promise.race([exited, Bun.sleep(ENDING_MS)]);
        return isBroken;
      },
    };
  } catch (error) {
    kill();
    await exited;
    if (isBroken) throw new BrokenMachine();
    throw new Error(`qemu did not start: ${await Bun.file(log).text()}`, { cause: error });
  }
}

/** In all, for one thing to be done. */
export const MACHINES = 3;

/** Does it on another machine for as long as QEMU broke the one before; the last outcome may be broken, too. */
export async function onAnotherMachine<T>(
  attempt: () => Promise<T>,
  { isBroken, again }: { readonly isBroken: (outcome: T) => boolean; readonly again: (outcome: T) => void },
): Promise<T> {
  for (let machine = 1; ; machine += 1) {
    const outcome = await attempt();
    if (machine === MACHINES || !isBroken(outcome)) return outcome;
    again(outcome);
  }
}
