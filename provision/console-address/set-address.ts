/** Saves or removes the console's static address, and puts the change into effect. Both are safe to run again. */
import type { StaticAddressBody } from "../../api/network.ts";
import { probeAddressOwners } from "../../k0s/vip/probe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { writeFiles } from "../../lib/files/write.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { CONSOLE_INTERFACE_FILE, CONSOLE_VLAN_PREFIX, NETWORKD_FILE_PREFIX } from "../../render/network.ts";
import { isConsoleVlan, isPhysicalNic, type NetworkLink } from "../machine/facts.ts";
import { deleteLink, networkLinkChangeHooks, readUnmetLinkConditions } from "../network/hooks.ts";
import { linkMatchesId, parseDesiredLinkState } from "../network/parse.ts";
import { readNetwork } from "../network/read.ts";
import { listConsoleLinkFiles, listNetworkdFiles } from "../seed/set-network.ts";
import { interfaceInDocumentError } from "./errors.ts";
import { renderConsoleLinkFiles } from "./render.ts";

/** The value lists the reasons why the saved setting does not work yet. */
type Warnings = Promise<Result<readonly string[], AppError>>;

const LINK_WAIT = { timeoutMs: 10_000, intervalMs: 1_000 };

export interface ConsoleAddressOptions {
  /** If true, the link files that a reset has kept are removed, because they would take precedence. */
  readonly replacesKeptLinks: boolean;
}

export async function setConsoleAddress(
  host: Host,
  setting: StaticAddressBody,
  options: ConsoleAddressOptions,
): Warnings {
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const nics = network.value.links.filter(isPhysicalNic);
  const nic = nics.find(({ name }) => name === setting.interface);
  if (nic === undefined) {
    const hint = `available interfaces: ${nics.map(({ name }) => name).join(", ")}`;
    return fail("conflict", `network interface ${setting.interface} was not found`, { hint });
  }
  const taken = await listInterfacesInDocument(host, nics, options);
  if (!taken.ok) return taken;
  if (taken.value.includes(nic.name)) return err(interfaceInDocumentError(nic.name));
  const kept = await listKeptLinkFiles(host, options);
  if (!kept.ok) return kept;
  const files = renderConsoleLinkFiles(setting, await chooseMatch(host, nic, nics));
  const replaced = await replaceFiles(host, files, kept.value);
  return replaced.ok ? ok(await findAddressWarnings(host, setting, files)) : replaced;
}

export async function removeConsoleAddress(host: Host, options: ConsoleAddressOptions): Warnings {
  const own = await listConsoleLinkFiles(host);
  if (!own.ok) return own;
  const kept = await listKeptLinkFiles(host, options);
  if (!kept.ok) return kept;
  if (own.value.length + kept.value.length === 0)
    return fail("conflict", "no address was set at the console", {
      hint: "change any other static address where it is set: in the document's links, a seed or ip=",
    });
  const removed = await replaceFiles(host, [], [CONSOLE_INTERFACE_FILE, ...kept.value]);
  return removed.ok ? ok([]) : removed;
}

const listKeptLinkFiles = async (host: Host, { replacesKeptLinks }: ConsoleAddressOptions) =>
  replacesKeptLinks ? listNetworkdFiles(host, NETWORKD_FILE_PREFIX) : ok([]);

/** Returns the names of those `links` on which an address from the console would have no effect. */
export async function listInterfacesInDocument(
  host: Host,
  links: readonly NetworkLink[],
  { replacesKeptLinks }: ConsoleAddressOptions,
): Promise<Result<readonly string[], AppError>> {
  const paths = replacesKeptLinks ? ok([]) : await listNetworkdFiles(host, NETWORKD_FILE_PREFIX);
  if (!paths.ok) return paths;
  const ids: string[] = [];
  for (const path of paths.value) {
    const text = await host.files.readText(path);
    if (!text.ok) return text;
    ids.push(parseDesiredLinkState(text.value).id);
  }
  return ok(links.filter((link) => ids.some((id) => linkMatchesId(link, id))).map(({ name }) => name));
}

/** A MAC address still matches after the interface is renamed, but it must be built in and unique. */
async function chooseMatch({ files }: Host, nic: NetworkLink, nics: readonly NetworkLink[]): Promise<string> {
  const mac = nic.permanentMac ?? nic.mac;
  const origin = await files.readText(`/sys/class/net/${nic.name}/addr_assign_type`);
  const isBuiltIn = nic.permanentMac !== undefined || (origin.ok && origin.value.trim() === "0");
  return isBuiltIn && nics.filter((other) => linkMatchesId(other, mac)).length === 1 ? mac : nic.name;
}

async function replaceFiles(
  host: Host,
  files: readonly RenderedFile[],
  obsolete: readonly string[],
): Promise<Result<void, AppError>> {
  const [existing, network] = [await listConsoleLinkFiles(host), await readNetwork(host)];
  if (!existing.ok) return existing;
  if (!network.ok) return network;
  const before = await host.files.readText(CONSOLE_INTERFACE_FILE);
  const unused = existing.value.filter((path) => !files.some((file) => file.path === path));
  const written = await writeFiles(host, [...files, ...[...obsolete, ...unused].map((path) => ({ path }))]);
  if (!written.ok) return written;
  // networkd never removes a VLAN, or moves it to another interface.
  const isSameVlan = ({ name }: NetworkLink): boolean =>
    before.ok && before.value === files.at(-1)?.content && before.value.includes(`VLAN=${name}\n`);
  for (const { name } of network.value.links.filter((link) => isConsoleVlan(link) && !isSameVlan(link))) {
    const deleted = await deleteLink(host, name);
    if (!deleted.ok) return deleted;
  }
  return networkLinkChangeHooks.after(
    obsolete.map((path) => ({ path, old: undefined, next: undefined })),
    { host, reason: "first-boot", warn: () => undefined },
  );
}

async function findAddressWarnings(
  host: Host,
  setting: StaticAddressBody,
  files: readonly RenderedFile[],
): Promise<readonly string[]> {
  const device = setting.vlan === undefined ? setting.interface : `${CONSOLE_VLAN_PREFIX}${setting.vlan}`;
  const wanted = files.map(({ content }) => ({ ...parseDesiredLinkState(content), id: device }));
  const unmet = await pollUntil(
    host.clock,
    LINK_WAIT,
    () => readUnmetLinkConditions(host, wanted),
    ({ length }) => length === 0,
  );
  if (unmet.length > 0) return [`the address is not in use yet: ${unmet.join("; ")}; check the cable`];
  const [address = ""] = setting.address.split("/");
  const [owners = [], network] = [await probeAddressOwners(host, { device, address }), await readNetwork(host)];
  // Linux responds to ARP on all of its ports, so a second port on the same switch looks like another machine.
  return owners
    .filter((owner) => !network.ok || network.value.links.every(({ mac }) => mac !== owner))
    .map((owner) => `another machine (${owner}) also uses ${address}; set a different address`);
}
