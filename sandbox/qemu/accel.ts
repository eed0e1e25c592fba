/** Chooses QEMU's accelerator: KVM if it can actually boot a kernel, otherwise software emulation (TCG). */
import { accessSync, constants, existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export type QemuAccelerator = "tcg" | "kvm";

let chosen: Promise<QemuAccelerator> | undefined;

/**
 * Chooses KVM only if a test kernel prints a line within ten seconds, because `/dev/kvm` can exist and still be
 * unusable (nested virtualization, missing permission).
 */
export function chooseQemuAccelerator(probeKernel: string | undefined = findProbeKernel()): Promise<QemuAccelerator> {
  chosen ??= probeAccelerator(probeKernel);
  return chosen;
}

async function probeAccelerator(kernel: string | undefined): Promise<QemuAccelerator> {
  if (process.env["CORIUM_ACCEL"] === "tcg" || kernel === undefined) return "tcg";
  try {
    accessSync("/dev/kvm", constants.R_OK | constants.W_OK);
  } catch {
    return "tcg";
  }
  return (await canBootWithKvm(kernel)) ? "kvm" : "tcg";
}

function findProbeKernel(): string | undefined {
  const built = join(import.meta.dir, "../../out/pxe/vmlinuz");
  if (existsSync(built)) return built;
  const found = existsSync("/boot") ? readdirSync("/boot").find((name) => name.startsWith("vmlinuz")) : undefined;
  return found === undefined ? undefined : `/boot/${found}`;
}

async function canBootWithKvm(kernel: string): Promise<boolean> {
  const directory = mkdtempSync(join(tmpdir(), "corium-kvm-"));
  const qemu = Bun.spawn(
    // The kernel gets no root filesystem and will panic. That is fine, because the probe only needs some output.
    ["qemu-system-x86_64", "-machine", "q35", "-accel", "kvm", "-cpu", "host", "-m", "256", "-nodefaults"].concat(
      ["-display", "none", "-serial", `file:${directory}/serial`, "-no-reboot"],
      ["-kernel", kernel, "-append", "console=ttyS0 panic=-1"],
    ),
    { stdout: "ignore", stderr: "ignore" },
  );
  try {
    const deadline = performance.now() + 10_000;
    while (performance.now() < deadline && qemu.exitCode === null) {
      const printed = await Bun.file(`${directory}/serial`)
        .text()
        .catch(() => "");
      if (printed.includes("Linux version")) return true;
      await Bun.sleep(100);
    }
    return false;
  } finally {
    qemu.kill("SIGKILL");
    await qemu.exited;
    rmSync(directory, { recursive: true, force: true });
  }
}
