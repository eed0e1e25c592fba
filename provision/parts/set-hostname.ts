/** Sets the kernel's hostname, because systemd reads /etc/hostname only at boot. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FileChangeHooks } from "../../lib/core/change-hooks.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export async function setKernelHostname(host: Host, name: string): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv: ["hostname", name] });
  return result.exitCode === 0
    ? ok(undefined)
    : fail("hostname", `hostname failed: ${result.failure ?? result.stderr.trim()}`);
}

export const hostnameChangeHooks: FileChangeHooks = {
  async after(files, { host }) {
    const name = files.find(({ path }) => path === "/etc/hostname")?.next?.trim();
    return name === undefined ? ok(undefined) : setKernelHostname(host, name);
  },
  async isInEffect(files, host) {
    const name = await host.files.readText("/proc/sys/kernel/hostname");
    return name.ok && files.some(({ content }) => content === name.value);
  },
};
