/** Tells networkd, resolved and timesyncd of changed files, and does what networkd leaves undone. */
import { ETHERNET_MTU } from "../../config/schema/links.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ChangedFile, Notice } from "../../lib/core/notice.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isBondOrVlan } from "../machine/facts.ts";
import { readNetwork } from "./read.ts";
import { findLink, lacksOf, parseWantedLink, type WantedLink } from "./parse.ts";
import { DNS_FILE, LINK_PREFIX, NETWORK_FOLDER, TIME_FILE } from "./render.ts";

const NETWORKD = "systemd-networkd.service";
/** A switch with spanning tree lets nothing through for 30 s after a link has come up, and DHCP has backed off by then. */
const LINKS_UP_MS = 90_000;
/** networkd answers before it has acted: for a moment the links still have what the old files gave them. */
const SETTLE_MS = 2_000;

export const linksNotice: Notice = {
  /** networkd leaves an MTU that no file names any more, and only the old file tells that there was one. */
  async before(files, { host, warn }) {
    const hasMtu = (text = ""): boolean => parseWantedLink(text).hasMtu;
    const dropped = files.filter(({ old, next }) => hasMtu(old) && !hasMtu(next));
    if (dropped.length === 0) return ok(undefined);
    const network = await readNetwork(host);
    if (!network.ok) return network;
    for (const { name } of dropped.flatMap(({ old = "" }) => findLink(network.value, parseWantedLink(old).id) ?? [])) {
      const set = await run(host, ["ip", "link", "set", "dev", name, "mtu", String(ETHERNET_MTU)]);
      if (!set.ok) warn(`${set.error.message}; it stays as it is until the next boot`);
    }
    return ok(undefined);
  },
  async after(files, { host, reason, warn }) {
    if (reason === "recovery") {
      // Early in a boot networkd has read nothing yet, or is busy with the files that were just taken back.
      const status = await host.systemd.status(NETWORKD);
      if (status.ok && status.value.activeState === "inactive") return ok(undefined);
      const started = await host.systemd.start(NETWORKD);
      if (!started.ok) return started;
    }
    const deleted = await deleteDevices(host, files);
    const reloaded = deleted.ok ? await run(host, ["systemctl", "reload", NETWORKD]) : deleted;
    if (!reloaded.ok) return reloaded;
    await host.clock.sleep(SETTLE_MS);
    // Until the reload networkd may have been making one of them.
    const gone = files.filter(({ next }) => next === undefined);
    const cleared = await deleteDevices(host, gone);
    if (!cleared.ok || reason !== "apply") return cleared;
    // Nobody is asked to confirm what is not in effect yet.
    const wanted = files.flatMap(({ next }) => (next === undefined ? [] : parseWantedLink(next)));
    const lacks = await waitUntilNothingLacks(host, () => readLacks(host, wanted), warn);
    if (lacks.length === 0) return ok(undefined);
    return fail("links", `links: ${lacks.join("; ")}`, {
      hint: "look at cables and switch; nothing waits for a link with optional: true",
    });
  },
};

/** networkd removes no bond or VLAN, and changes neither mode nor tag of one that is there. Nothing else is ever deleted. */
async function deleteDevices(host: Host, files: readonly ChangedFile[]): Promise<Result<void, AppError>> {
  for (const { path } of files.filter((file) => file.path.endsWith(".netdev"))) {
    const name = path.slice(`${NETWORK_FOLDER}/${LINK_PREFIX}`.length, -".netdev".length);
    // Read anew for each: a bond takes its VLANs along.
    const network = await readNetwork(host);
    if (!network.ok) return network;
    if (!network.value.links.some((link) => link.name === name && isBondOrVlan(link))) continue;
    const deleted = await run(host, ["ip", "link", "delete", "dev", name]);
    if (!deleted.ok) return deleted;
    // A reload that overtakes the kernel's news of this finds the old device, and makes no new one.
    await host.clock.sleep(SETTLE_MS);
  }
  return ok(undefined);
}

export async function readLacks(host: Host, wanted: readonly WantedLink[]): Promise<readonly string[]> {
  const network = await readNetwork(host);
  return network.ok ? lacksOf(wanted, network.value) : [network.error.message];
}

/** What still lacks when the time is over. */
export async function waitUntilNothingLacks(
  host: Host,
  look: () => Promise<readonly string[]>,
  report: (message: string) => void,
): Promise<readonly string[]> {
  const untilMs = host.clock.monotonicMs() + LINKS_UP_MS;
  let said = "";
  for (;;) {
    const lacks = await look();
    if (lacks.length === 0 || host.clock.monotonicMs() >= untilMs) return lacks;
    const message = `waiting up to ${LINKS_UP_MS / 1000} s for the network: ${lacks.join("; ")}`;
    if (message !== said) report(message);
    said = message;
    await host.clock.sleep(1_000);
  }
}

/** A service that has not started yet reads the file when it does. */
const restarting = (unit: string, file: string): Notice => ({
  after: async (files, { host }) =>
    files.some(({ path }) => path === file) ? run(host, ["systemctl", "try-restart", unit]) : ok(undefined),
});

export const dnsNotice = restarting("systemd-resolved.service", DNS_FILE);
export const timeNotice = restarting("systemd-timesyncd.service", TIME_FILE);

async function run(host: Host, argv: readonly string[]): Promise<Result<void, AppError>> {
  const ran = await host.exec({ argv, timeoutMs: 60_000 });
  if (ran.exitCode === 0) return ok(undefined);
  return fail("network", `${argv.join(" ")} failed: ${ran.failure ?? ran.stderr.trim()}`);
}
