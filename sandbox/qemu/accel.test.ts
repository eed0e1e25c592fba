/** Tests the KVM probe with a script in place of QEMU, and a plain file in place of /dev/kvm. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { findProbeKernel, formatAcceleratorChoice, type KvmProbeOptions, probeKvm } from "./accel.ts";

setDefaultTimeout(120_000);
const top = mkdtempSync(join(tmpdir(), "corium-accel-"));
afterAll(() => rmSync(top, { recursive: true }));

function put(name: string, text = ""): string {
  mkdirSync(dirname(join(top, name)), { recursive: true });
  writeFileSync(join(top, name), text, { mode: 0o755 });
  return join(top, name);
}

const working = {
  kernel: put("vmlinuz"),
  device: put("kvm"),
  qemu: put("boots", '#!/bin/sh\nfor word; do case $word in file:*) echo Linux version >"${word#file:}" ;; esac; done'),
};

test.each(["pxe", "up/pxe", "vm-image/plain/pxe"])("finds the kernel in out/%s when /boot is empty", (directory) => {
  const out = `out-${directory.replaceAll("/", "-")}`;
  const kernel = put(`${out}/${directory}/vmlinuz`);
  expect(findProbeKernel(join(top, out), join(top, "no-boot"))).toBe(kernel);
});

test("uses KVM if the kernel prints a line, even if QEMU exits at once", async () => {
  expect(await probeKvm(working)).toEqual({ accel: "kvm" });
});

test.each<[string, Partial<KvmProbeOptions>]>([
  ["absent does not exist", { device: join(top, "absent") }],
  ["no kernel was found", { kernel: undefined }],
  ["test kernel: KVM is busy", { qemu: put("fails", "#!/bin/sh\necho KVM is busy >&2\nexit 1") }],
])("says why KVM is not used: %s", async (reason, options) => {
  const text = formatAcceleratorChoice(await probeKvm({ ...working, ...options }));
  expect(text).toStartWith("using slow software emulation instead of KVM: ");
  expect(text).toContain(reason);
});
