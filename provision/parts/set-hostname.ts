/** Sets the kernel's hostname, because systemd reads /etc/hostname only at boot. */
import { fail } from "../../lib/core/app-error.ts";
import type { FileChangeHooks } from "../../lib/core/change-hooks.ts";
import { ok } from "../../lib/core/result.ts";

export const hostnameChangeHooks: FileChangeHooks = {
  async after(files, { host }) {
    const name = files.find(({ path }) => path === "/etc/hostname")?.next?.trim();
    if (name === undefined) return ok(undefined);
    const result = await host.exec({ argv: ["hostname", name] });
    return result.exitCode === 0
      ? ok(undefined)
      : fail("hostname", `hostname failed: ${result.failure ?? result.stderr.trim()}`);
  },
  async isInEffect(files, host) {
    const name = await host.files.readText("/proc/sys/kernel/hostname");
    return name.ok && files.some(({ content }) => content === name.value);
  },
};
