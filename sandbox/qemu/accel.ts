/** Chooses QEMU's accelerator: KVM if it can actually boot a kernel, otherwise software emulation (TCG). */
import { accessSync, constants, existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Architecture, ARCHITECTURES, HOST_ARCHITECTURE } from "../../lib/core/architecture.ts";
import { QEMU_BOARDS } from "./boards.ts";

export type QemuAccelerator = "tcg" | "kvm";

export type AcceleratorChoice =
  { readonly accel: "kvm" } | { readonly accel: "tcg"; /** Says why KVM is not used. */ readonly reason: string };

export interface KvmProbeOptions {
  /** The kernel to boot. */
  readonly kernel: string | undefined;
  readonly device?: string;
  readonly qemu?: string;
}

const PROBE_SECONDS = 10;

let chosen: Promise<AcceleratorChoice> | undefined;

/** Probes once per process. Pass the kernel of the image that was just built; the host may have none. */
export function chooseQemuAccelerator(kernel?: string): Promise<AcceleratorChoice> {
  chosen ??=
    process.env["CORIUM_ACCEL"] === "tcg"
      ? Promise.resolve({ accel: "tcg", reason: "CORIUM_ACCEL is set to tcg" })
      : probeKvm({ kernel: kernel ?? findProbeKernel(join(import.meta.dir, "../../out"), "/boot") });
  return chosen;
}

/** KVM runs only guests of the host's architecture. */
export const chooseAcceleratorFor = async (guest: Architecture, kernel?: string): Promise<AcceleratorChoice> =>
  guest === HOST_ARCHITECTURE
    ? chooseQemuAccelerator(kernel)
    : { accel: "tcg", reason: `this is not an ${guest} host` };

export const formatAcceleratorChoice = (choice: AcceleratorChoice): string =>
  choice.accel === "kvm" ? "using KVM" : `using slow software emulation instead of KVM: ${choice.reason}`;

/**
 * Chooses KVM only if a kernel prints a line with it, because `/dev/kvm` can exist and still be unusable, as with some
 * nested virtualization.
 */
export async function probeKvm(options: KvmProbeOptions): Promise<AcceleratorChoice> {
  const { kernel, device = "/dev/kvm", qemu = `qemu-system-${ARCHITECTURES[HOST_ARCHITECTURE].machine}` } = options;
  const emulate = (reason: string): AcceleratorChoice => ({ accel: "tcg", reason });
  if (!existsSync(device))
    return emulate(`${device} does not exist; enable virtualization in the firmware, or nested virtualization in a VM`);
  try {
    accessSync(device, constants.R_OK | constants.W_OK);
  } catch {
    return emulate(`permission denied for ${device}; add your user to the group kvm`);
  }
  if (kernel === undefined) return emulate("no kernel was found to test KVM with; build one with: sudo ./dev image");
  const failure = await bootWithKvm(qemu, kernel);
  return failure === undefined ? { accel: "kvm" } : emulate(failure);
}

/** Finds a kernel in the output of any kind of build, or else among the host's own. */
export function findProbeKernel(out: string, boot: string): string | undefined {
  const built = ["vm-image/plain", "up", "."].map((directory) => join(out, directory, "pxe/vmlinuz"));
  return built.find((path) => existsSync(path)) ?? findHostKernel(boot);
}

export function findHostKernel(boot: string): string | undefined {
  const installed = (existsSync(boot) ? readdirSync(boot) : []).filter((name) => name.startsWith("vmlinuz"));
  return installed.map((name) => join(boot, name)).find((path) => existsSync(path));
}

/** Returns the reason if the kernel does not start. */
async function bootWithKvm(program: string, kernel: string): Promise<string | undefined> {
  const directory = mkdtempSync(join(tmpdir(), "corium-kvm-"));
  const qemu = Bun.spawn(
    // The kernel gets no root filesystem and will panic. That is fine, because the probe only needs some output.
    [
      program,
      "-machine",
      QEMU_BOARDS[HOST_ARCHITECTURE].machineType,
      "-accel",
      "kvm",
      "-cpu",
      "host",
      "-m",
      "256",
      "-nodefaults",
    ].concat(
      ["-display", "none", "-serial", `file:${directory}/serial`, "-no-reboot"],
      ["-kernel", kernel, "-append", `console=${ARCHITECTURES[HOST_ARCHITECTURE].serialPort} panic=-1`],
    ),
    { stdout: "ignore", stderr: "pipe" },
  );
  try {
    const deadline = performance.now() + PROBE_SECONDS * 1000;
    while (performance.now() < deadline) {
      // This is noted before the output is read, because the kernel can print and panic between two polls.
      const hasExited = qemu.exitCode !== null || qemu.signalCode !== null;
      const printed = await Bun.file(`${directory}/serial`)
        .text()
        .catch(() => "");
      if (printed.includes("Linux version")) return undefined;
      if (hasExited) {
        const cause = (await qemu.stderr.text()).trim().split("\n").at(-1);
        return `QEMU failed to start a test kernel: ${cause || `exit status ${qemu.exitCode ?? qemu.signalCode}`}`;
      }
      await Bun.sleep(100);
    }
    return `a test kernel printed nothing within ${PROBE_SECONDS} s, which happens with some nested virtualization`;
  } finally {
    qemu.kill("SIGKILL");
    await qemu.exited;
    rmSync(directory, { recursive: true, force: true });
  }
}
