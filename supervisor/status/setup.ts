/** Reports the progress of a node that is not in service yet, as its console shows it. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { BootstrapControl } from "../node/bootstrap-control.ts";
import type { BootstrapStatus } from "../node/bootstrap-status.ts";

interface SetupStatusSources {
  readonly host: Host;
  readonly bootstrap: BootstrapControl;
  readonly boot?: { readonly mode: string } | undefined;
}

export async function readSetupStatus(
  { host, bootstrap, boot }: SetupStatusSources,
  state: BootstrapStatus["state"],
): Promise<NonNullable<NodeAnswer["setup"]>> {
  const { message, step, error } = (await bootstrap.read()) ?? {};
  const activity = message ?? step?.title;
  return {
    isLive: boot?.mode === "live",
    state,
    ...(activity === undefined ? {} : { message: activity }),
    ...(error === undefined ? {} : { error }),
    macAddresses: await readMacAddresses(host),
  };
}

async function readMacAddresses({ files }: Host): Promise<readonly string[]> {
  const names = await files.list("/sys/class/net");
  const addresses = new Set<string>();
  for (const name of names.ok ? names.value : []) {
    // A bond gives all of its members one address, and keeps each member's own in `perm_hwaddr`.
    for (const file of ["address", "bonding_slave/perm_hwaddr"]) {
      const text = await files.readText(`/sys/class/net/${name}/${file}`, { maxBytes: 256 });
      if (text.ok) addresses.add(text.value.trim());
    }
  }
  return [...addresses].filter((mac) => /^(?!(?:00:){5}00)(?:[\da-f]{2}:){5}[\da-f]{2}$/.test(mac)).sort();
}
