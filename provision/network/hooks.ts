/**
 * Notifies networkd, resolved and timesyncd of changed files, and does the cleanup that networkd does not do itself.
 */
import { ETHERNET_MTU } from "../../config/schema/links.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ChangedFile, FileChangeHooks } from "../../lib/core/change-hooks.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { isVirtualUplink } from "../machine/facts.ts";
import { readNetwork } from "./read.ts";
import {
  findConsoleVlanOn,
  findLinkById,
  listUnmetLinkConditions,
  parseDesiredLinkState,
  type DesiredLinkState,
} from "./parse.ts";
import {
  CONSOLE_INTERFACE_FILE,
  CONSOLE_LEASE_FILE,
  RESOLVED_CONFIG_FILE,
  NETWORKD_FILE_PREFIX,
  NETWORKD_DIRECTORY,
  TIMESYNCD_CONFIG_FILE,
} from "../../render/network.ts";

export const NETWORKD = "systemd-networkd.service";
/** A switch with spanning tree blocks traffic for 30 s after a link comes up, and DHCP has backed off by then. */
const LINKS_UP_TIMEOUT_MS = 90_000;
/** networkd responds before it has acted, so for a moment the links still have their old configuration. */
export const SETTLE_MS = 2_000;

export const networkLinkChangeHooks: FileChangeHooks = {
  /**
   * Resets an MTU that the new file no longer sets, because networkd would keep it. Only the old file shows that one
   * was set.
   */
  async before(files, { host, warn }) {
    const hasMtu = (text = ""): boolean => parseDesiredLinkState(text).hasMtu;
    const dropped = files.filter(({ path, old, next }) => path !== CONSOLE_LEASE_FILE && hasMtu(old) && !hasMtu(next));
    if (dropped.length === 0) return ok(undefined);
    const network = await readNetwork(host);
    if (!network.ok) return network;
    for (const { name } of dropped.flatMap(
      ({ old = "" }) => findLinkById(network.value, parseDesiredLinkState(old).id) ?? [],
    )) {
      const set = await runCommand(host, ["ip", "link", "set", "dev", name, "mtu", String(ETHERNET_MTU)]);
      if (!set.ok) warn(`${set.error.message}; the interface keeps its old MTU until the next boot`);
    }
    return ok(undefined);
  },
  async after(files, { host, reason, warn }) {
    if (reason === "recovery") {
      // Early in boot networkd has either read nothing yet or is still applying the files that were just rolled back.
      const status = await host.systemd.status(NETWORKD);
      if (status.ok && status.value.activeState === "inactive") return ok(undefined);
      const started = await host.systemd.start(NETWORKD);
      if (!started.ok) return started;
    }
    const replaced = await deleteReplacedConsoleVlan(host, files);
    const deleted = replaced.ok ? await deleteDevices(host, files) : replaced;
    const reloaded = deleted.ok ? await runCommand(host, ["systemctl", "reload", NETWORKD]) : deleted;
    if (!reloaded.ok) return reloaded;
    await host.clock.sleep(SETTLE_MS);
    if (files.some(({ path }) => path === CONSOLE_LEASE_FILE)) {
      // This unit decides whether pods get the lease's DNS servers.
      const started = await runCommand(host, ["systemctl", "restart", "--no-block", "corium-dns-routes.service"]);
      if (!started.ok) warn(started.error.message);
    }
    // Delete again, because networkd may have been creating one of these devices until the reload.
    const removedFiles = files.filter(({ next }) => next === undefined);
    const cleared = await deleteDevices(host, removedFiles);
    if (!cleared.ok || reason !== "apply") return cleared;
    // Wait for the links, so that the operator is not asked to confirm a change that is not in effect yet.
    const wanted = files.flatMap(({ next }) => (next === undefined ? [] : parseDesiredLinkState(next)));
    const unmet = await waitForNetworkConditions(host, () => readUnmetLinkConditions(host, wanted), warn);
    if (unmet.length === 0) return ok(undefined);
    return fail("links", `links: ${unmet.join("; ")}`, {
      hint: "check the cables and the switch, or set optional: true on a link so that the node does not wait for it",
    });
  },
};

/**
 * Deletes the bonds, VLANs and bridges whose files changed, and no other link. networkd does not remove them, change a
 * VLAN's tag, change the mode or LACP rate of a bond that is up, or reset an option that a file no longer has.
 */
async function deleteDevices(host: Host, files: readonly ChangedFile[]): Promise<Result<void, AppError>> {
  for (const { path } of files.filter((file) => file.path.endsWith(".netdev"))) {
    const name = path.slice(`${NETWORKD_DIRECTORY}/${NETWORKD_FILE_PREFIX}`.length, -".netdev".length);
    // Read the links again each time, because deleting a bond also deletes its VLANs.
    const network = await readNetwork(host);
    if (!network.ok) return network;
    const link = findLinkById(network.value, name);
    // A bridge that networkd has only just created is not marked as an uplink yet.
    if (link === undefined || !(isVirtualUplink(link) || link.kind === "bridge")) continue;
    const deleted = await deleteLink(host, name);
    if (!deleted.ok) return deleted;
  }
  return ok(undefined);
}

/** When the document takes an interface over, the console's VLAN on it would keep its address and block its VLAN ID. */
async function deleteReplacedConsoleVlan(host: Host, files: readonly ChangedFile[]): Promise<Result<void, AppError>> {
  const ids = files.flatMap(({ next }) => (next === undefined ? [] : parseDesiredLinkState(next).id));
  const consoleFile = await host.files.readText(CONSOLE_INTERFACE_FILE);
  if (!consoleFile.ok) return consoleFile.error.code === "ENOENT" ? ok(undefined) : consoleFile;
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const vlan = findConsoleVlanOn(network.value, ids);
  return vlan === undefined ? ok(undefined) : deleteLink(host, vlan.name);
}

export async function deleteLink(host: Host, name: string): Promise<Result<void, AppError>> {
  const deleted = await runCommand(host, ["ip", "link", "delete", "dev", name]);
  // If a reload arrives before the kernel's notification of the deletion, networkd still sees the old device and
  // creates no new one.
  if (deleted.ok) await host.clock.sleep(SETTLE_MS);
  return deleted;
}

export async function readUnmetLinkConditions(
  host: Host,
  wanted: readonly DesiredLinkState[],
): Promise<readonly string[]> {
  const network = await readNetwork(host);
  return network.ok ? listUnmetLinkConditions(wanted, network.value) : [network.error.message];
}

/** Polls until all network conditions are met or the timeout expires. Returns the conditions that are still unmet. */
export async function waitForNetworkConditions(
  host: Host,
  readUnmet: () => Promise<readonly string[]>,
  report: (message: string) => void,
): Promise<readonly string[]> {
  let lastMessage = "";
  const onWait = (unmet: readonly string[]): void => {
    const message = `waiting up to ${LINKS_UP_TIMEOUT_MS / 1000} s for the network: ${unmet.join("; ")}`;
    if (message !== lastMessage) report(message);
    lastMessage = message;
  };
  const wait = { timeoutMs: LINKS_UP_TIMEOUT_MS, intervalMs: 1_000, onWait };
  return pollUntil(host.clock, wait, readUnmet, (unmet) => unmet.length === 0);
}

/** Restarts a service only if it is running. One that has not started yet reads the file when it does. */
const restartOnChange = (unit: string, file: string): FileChangeHooks => ({
  after: async (files, { host }) =>
    files.some(({ path }) => path === file) ? runCommand(host, ["systemctl", "try-restart", unit]) : ok(undefined),
});

export const dnsConfigChangeHooks = restartOnChange("systemd-resolved.service", RESOLVED_CONFIG_FILE);
export const ntpConfigChangeHooks = restartOnChange("systemd-timesyncd.service", TIMESYNCD_CONFIG_FILE);

export async function runCommand(host: Host, argv: readonly string[]): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv, timeoutMs: 60_000 });
  if (result.exitCode === 0) return ok(undefined);
  return fail("network", `${argv.join(" ")} failed: ${result.failure ?? result.stderr.trim()}`);
}
