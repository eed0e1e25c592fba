/** Gives a machine the host name from its seed. First boot keeps that name unless the document has `node.name`. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isGenericHostname } from "../../render/hostname.ts";
import { setKernelHostname } from "../parts/set-hostname.ts";

/**
 * This file keeps the name if the seed is removed before the node is in service, as virt-install does. /etc/hostname
 * cannot do that, because the initramfs takes it as a sign that the machine is a node already.
 */
export const seedHostnamePath = (stateDir: string): string => `${stateDir}/state/seed-hostname`;

/** Sets the given name, or else that of an earlier seed. A machine that has a name of its own keeps it. */
export async function setSeedHostname(
  host: Host,
  stateDir: string,
  given: string | undefined,
): Promise<Result<void, AppError>> {
  const path = seedHostnamePath(stateDir);
  const written = given === undefined ? undefined : await host.files.write(path, given, { mode: 0o600 });
  if (written?.ok === false) return written;
  const name = await host.files.readText(path);
  if (!name.ok) return name.error.code === "ENOENT" ? ok(undefined) : name;
  const current = await host.files.readText("/proc/sys/kernel/hostname");
  if (!current.ok) return current;
  return isGenericHostname(current.value) ? setKernelHostname(host, name.value) : ok(undefined);
}
