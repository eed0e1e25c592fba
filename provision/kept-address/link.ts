/**
 * Puts the kept address on its link, and takes it off again. Nothing here outlasts a reboot, so that each boot has to
 * probe the link again. The default route keeps the lease as its source, because networkd sets that on the route.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { NETWORKD, runCommand, SETTLE_MS } from "../network/hooks.ts";
import { readNetwork } from "../network/read.ts";
import { type AddressWithPrefix, formatCidr } from "./model.ts";

/** The files of the document's links have this setting already. */
const DROP_IN_PATH = "/run/systemd/network/80-corium-wired.network.d/50-corium-kept-address.conf";
const DROP_IN = `# Written by corium, so that networkd does not remove the address that the node keeps.

[Network]
KeepConfiguration=static
`;

/** Adds the address after the link's other addresses. networkd reads the drop-in before it next configures the link. */
export async function addKeptAddress(
  host: Host,
  kept: AddressWithPrefix,
  device: string,
): Promise<Result<void, AppError>> {
  const written = await host.files.write(DROP_IN_PATH, DROP_IN, { mode: 0o644 });
  if (!written.ok) return written;
  return runCommand(host, ["ip", "address", "replace", formatCidr(kept), "broadcast", "+", "dev", device]);
}

/** Removes the address unless it has become a lease again. */
export async function removeKeptAddress(host: Host, kept: AddressWithPrefix): Promise<Result<void, AppError>> {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const link = network.value.links.find(({ addresses }) =>
    addresses.some((own) => formatCidr(own) === formatCidr(kept) && !own.isDynamic),
  );
  if (link === undefined) return ok(undefined);
  return runCommand(host, ["ip", "address", "delete", formatCidr(kept), "dev", link.name]);
}

/** Makes the kept address the link's first. The kernel orders addresses by age, so the lease is requested again. */
export async function moveLeaseBehindKeptAddress(host: Host, device: string): Promise<Result<void, AppError>> {
  const reloaded = await runCommand(host, ["systemctl", "reload", NETWORKD]);
  if (!reloaded.ok) return reloaded;
  await host.clock.sleep(SETTLE_MS);
  return runCommand(host, ["networkctl", "reconfigure", device]);
}
