/**
 * Applies the document's network settings at first boot, before anything needs them. No operator is there to confirm
 * them, so the node checks them itself and rolls back links that work worse than those it booted with. Links that are
 * merely down are tried again until they come up.
 */
import type { Document } from "../../config/document.ts";
import { findOutdatedRenderedFiles } from "../../lib/files/write.ts";
import { probeAddressOwners } from "../../k0s/vip/probe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findOwnAddressOnLink } from "../machine/addresses.ts";
import { findStaleConfigArtifacts } from "./earlier/remove.ts";
import {
  findDefaultRoute,
  listGlobalAddresses,
  listUplinks,
  isPhysicalNic,
  type NetworkLink,
} from "../machine/facts.ts";
import { readNetwork } from "../network/read.ts";
import { applyConfigPartFiles } from "../parts/change.ts";
import { lintNetworkInterfaces } from "../network/lint.ts";
import { readUnmetLinkConditions, waitForNetworkConditions } from "../network/hooks.ts";
import {
  findLinkById,
  listUnmetLinkConditions,
  parseDesiredLinkState,
  type DesiredLinkState,
} from "../network/parse.ts";
import {
  RESOLVED_CONFIG_FILE,
  NETWORKD_FILE_PREFIX,
  CONSOLE_INTERFACE_FILE,
  NETWORKD_DIRECTORY,
  renderDnsFiles,
  renderNetworkdFiles,
  renderNtpFiles,
  TIMESYNCD_CONFIG_FILE,
} from "../../render/network.ts";

export interface FirstBootNetworkDependencies {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "stateDir">;
  readonly report: (message: string) => void;
  readonly warn: (message: string) => void;
}

type AsyncResult = Promise<Result<void, AppError>>;

/** Links that are `down` lack a carrier or a lease, which may still come. Links that are `cut-off` have a wrong gateway. */
type LinksVerdict = { readonly kind: "up" } | FailedLinks;
interface FailedLinks {
  readonly kind: "down" | "cut-off";
  readonly reason: string;
  readonly isRolledBack: boolean;
}

/** Links that are down are tried again this often. Each try makes a node on its boot network unreachable for a while. */
const LINKS_RETRY_MS = 300_000;

/** This marker file exists from just before the link files are written until they have been verified. */
export const unverifiedLinksMarkerPath = ({ stateDir }: Pick<NodePaths, "stateDir">): string =>
  `${stateDir}/state/links-on-trial`;

/**
 * Removes link files that a power loss left unverified, because the document itself may be reachable only over the
 * network that the machine booted with.
 */
export async function removeUnverifiedNetworkFiles(ports: FirstBootNetworkDependencies): AsyncResult {
  const marker = await ports.host.files.stat(unverifiedLinksMarkerPath(ports.paths));
  if (!marker.ok || marker.value === null) return marker.ok ? ok(undefined) : marker;
  const dropped = await replaceLinkFiles(ports, []);
  return dropped.ok ? ports.host.files.remove(unverifiedLinksMarkerPath(ports.paths)) : dropped;
}

/**
 * Verifies the link files that a reset left in place and rolls them back if they fail, because the machine may have
 * moved to another site since.
 */
export async function verifyKeptNetworkOrRevert(ports: FirstBootNetworkDependencies): AsyncResult {
  const paths = await listLinkFiles(ports.host);
  if (!paths.ok || paths.value.length === 0) return paths.ok ? ok(undefined) : paths;
  const files: RenderedFile[] = [];
  for (const path of paths.value) {
    const text = await ports.host.files.readText(path);
    if (!text.ok) return text;
    files.push({ path, mode: 0o644, content: text.value });
  }
  // The verification takes minutes, during which the operator may replace these links at the console.
  const readConsoleAddress = async (): Promise<string | undefined> => {
    const text = await ports.host.files.readText(CONSOLE_INTERFACE_FILE);
    return text.ok ? text.value : undefined;
  };
  const before = await readConsoleAddress();
  const verdict = await applyLinksOrRevert(ports, files, async () => (await readConsoleAddress()) !== before);
  if (verdict.ok && verdict.value.kind !== "up")
    ports.warn(`network settings kept from before the reset: ${describeFailedLinks(verdict.value)}`);
  return verdict.ok ? ok(undefined) : verdict;
}

/** Returns a message that says what the document's links are waiting for, or undefined once they are up. */
export type FirstBootNetworkSetup = () => Promise<Result<string | undefined, AppError>>;

/**
 * Returns a function that applies the document's links, DNS and NTP settings, and removes those of an earlier document in
 * this first boot. Call it repeatedly until the links are up.
 */
export function createFirstBootNetworkSetup(
  ports: FirstBootNetworkDependencies,
  document: Document,
): FirstBootNetworkSetup {
  const { host } = ports;
  const files = renderNetworkdFiles(document);
  let isDone = false;
  let last: { readonly message: string; readonly atMs: number; readonly links: string | undefined } | undefined;
  return async () => {
    if (isDone) return ok(undefined);
    if (last !== undefined && host.clock.monotonicMs() - last.atMs < LINKS_RETRY_MS) {
      if ((await summarizeLinks(host, files)) === last.links) return ok(last.message);
    }
    const applied = await applyDocumentLinks(ports, document, files);
    if (!applied.ok) return applied;
    if (applied.value !== undefined) {
      last = { message: applied.value, atMs: host.clock.monotonicMs(), links: await summarizeLinks(host, files) };
      return applied;
    }
    const written = await applyDnsAndNtp(ports, document);
    isDone = written.ok;
    return written.ok ? ok(undefined) : written;
  };
}

/** Returns a text that changes when another try is worthwhile, such as when an interface or a carrier appears. */
async function summarizeLinks(host: Host, files: readonly RenderedFile[]): Promise<string | undefined> {
  const network = await readNetwork(host);
  if (!network.ok) return undefined;
  const carriers = network.value.links.filter(isPhysicalNic).map(({ name, hasCarrier }) => [name, hasCarrier]);
  const wanted = files.map(({ content }) => parseDesiredLinkState(content));
  return JSON.stringify([carriers, listUnmetLinkConditions(wanted, network.value)]);
}

async function applyDnsAndNtp({ host, warn }: FirstBootNetworkDependencies, document: Document): AsyncResult {
  const files = [...renderDnsFiles(document), ...renderNtpFiles(document)];
  const unwanted = [RESOLVED_CONFIG_FILE, TIMESYNCD_CONFIG_FILE].filter(
    (path) => !files.some((file) => file.path === path),
  );
  const leftovers = await findStaleConfigArtifacts(host, { files: unwanted, volumes: [] });
  return applyConfigPartFiles({ host, reason: "first-boot", warn }, [
    ...files,
    ...leftovers.files.map((path) => ({ path })),
  ]);
}

async function applyDocumentLinks(
  ports: FirstBootNetworkDependencies,
  document: Document,
  files: readonly RenderedFile[],
): ReturnType<FirstBootNetworkSetup> {
  const { host } = ports;
  if (files.length === 0) {
    const removed = await replaceLinkFiles(ports, []);
    return removed.ok ? ok(undefined) : removed;
  }
  const network = await readNetwork(host);
  if (!network.ok) return ok(`waiting for the network: ${network.error.message}`);
  const problems = lintNetworkInterfaces(document, network.value);
  if (problems.some(({ code }) => code !== "no-card")) {
    return fail("refused", "the document's links cannot be applied to this machine; nothing was changed", {
      details: problems.flatMap((finding) => formatFinding(finding).split("\n")),
      hint: "fix the document or the machine, then run 'cctl retry'",
    });
  }
  // A network interface with a slow driver may appear after this program has started.
  if (problems.length > 0) {
    const missing = problems.map(({ message }) => message).join("; ");
    return ok(`waiting for the document's links: ${missing}; ${problems[0]?.hint ?? ""}`);
  }
  const marked = await host.files.write(unverifiedLinksMarkerPath(ports.paths), "", { mode: 0o600 });
  if (!marked.ok) return marked;
  const verdict = await applyLinksOrRevert(ports, files);
  if (!verdict.ok) return verdict;
  const unmarked = await host.files.remove(unverifiedLinksMarkerPath(ports.paths));
  if (!unmarked.ok) return unmarked;
  if (verdict.value.kind === "up") return ok(undefined);
  const { kind, reason, isRolledBack } = verdict.value;
  if (kind === "down") {
    const meanwhile = isRolledBack ? "; using the boot-time network settings until the next try" : "";
    return ok(`waiting for the document's links: ${reason}${meanwhile}`);
  }
  return fail("cut-off", describeFailedLinks(verdict.value), {
    hint: "fix the cabling and run 'cctl retry' or reboot, or fix the document and run 'cctl apply'",
  });
}

const describeFailedLinks = ({ reason, isRolledBack }: FailedLinks): string =>
  isRolledBack
    ? `the document's links cut this node off from the network and were rolled back: ${reason}`
    : `the document's links failed to come up: ${reason}`;

/**
 * Applies link files and reverts them if the boot network works better. The links get a second try after that network
 * has had its own, because a switch or router may have started in between. An error means that they may be left partly
 * applied.
 */
async function applyLinksOrRevert(
  ports: FirstBootNetworkDependencies,
  files: readonly RenderedFile[],
  isReplaced = async (): Promise<boolean> => false,
): Promise<Result<LinksVerdict, AppError>> {
  const { host, report, warn } = ports;
  report("configuring the document's network links");
  const first = await tryLinks(ports, files);
  if (!first.ok || first.value.kind === "up") return first;
  const reverted = await replaceLinkFiles(ports, []);
  if (!reverted.ok) return reverted;
  const { kind, reason } = first.value;
  const waitForBootNetwork = () =>
    waitForNetworkConditions(
      host,
      () => findBootNetworkProblems(host, kind === "cut-off"),
      () => report(`${reason}; trying the boot-time network settings`),
    );
  const bootNetworkProblems = await waitForBootNetwork();
  if (await isReplaced()) return ok({ kind: "up" });
  const second = await tryLinks(ports, files);
  if (!second.ok || second.value.kind === "up") return second;
  if (await isReplaced()) return ok({ kind: "up" });
  // The links have come up only now, so their gateway has not been compared with that of the boot network.
  if (kind === "down" && second.value.kind === "cut-off") return applyLinksOrRevert(ports, files, isReplaced);
  if (bootNetworkProblems.length === 0) {
    const rolledBack = await replaceLinkFiles(ports, []);
    if (!rolledBack.ok) return rolledBack;
    // The rollback can reset a port, and its returning carrier must not look like a reason for another try.
    await waitForBootNetwork();
    return ok({ ...second.value, isRolledBack: true });
  }
  if (second.value.kind === "down") return second;
  warn(`${second.value.reason}; keeping these links because the boot-time network settings work no better`);
  return ok({ kind: "up" });
}

async function tryLinks(
  ports: FirstBootNetworkDependencies,
  files: readonly RenderedFile[],
): Promise<Result<LinksVerdict, AppError>> {
  const { host, report } = ports;
  const wanted = files.map(({ content }) => parseDesiredLinkState(content));
  const set = await replaceLinkFiles(ports, files);
  if (!set.ok) return set;
  const down = await waitForNetworkConditions(host, () => readUnmetLinkConditions(host, wanted), report);
  if (down.length > 0) return ok({ kind: "down", reason: down.join("; "), isRolledBack: false });
  const silent = await waitForNetworkConditions(host, () => findUnreachableGateways(host, wanted), report);
  return ok(silent.length === 0 ? { kind: "up" } : { kind: "cut-off", reason: silent.join("; "), isRolledBack: false });
}

/**
 * Makes these the only link files. Files that are already correct are not rewritten, so their links are not disturbed.
 */
async function replaceLinkFiles(
  { host, warn }: FirstBootNetworkDependencies,
  files: readonly RenderedFile[],
): AsyncResult {
  const existing = await listLinkFiles(host);
  if (!existing.ok) return existing;
  const removals = existing.value.filter((path) => !files.some((file) => file.path === path)).map((path) => ({ path }));
  const unwritten = await findOutdatedRenderedFiles(host, files);
  return unwritten.ok
    ? applyConfigPartFiles({ host, reason: "first-boot", warn }, [...unwritten.value, ...removals])
    : unwritten;
}

async function listLinkFiles({ files }: Host): Promise<Result<readonly string[], AppError>> {
  const names = await files.list(NETWORKD_DIRECTORY);
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : names;
  return ok(
    names.value.filter((name) => name.startsWith(NETWORKD_FILE_PREFIX)).map((name) => `${NETWORKD_DIRECTORY}/${name}`),
  );
}

/** Checks reachability by ARP or neighbour discovery, which a router responds to even if it drops pings. */
async function isNeighbourReachable(host: Host, link: NetworkLink | undefined, address: string): Promise<boolean> {
  if (link === undefined) return false;
  const own = findOwnAddressOnLink(link, address);
  const responders = await probeAddressOwners(host, {
    device: link.name,
    address,
    ...(own === undefined ? {} : { own }),
  });
  return responders !== undefined && responders.length > 0;
}

async function findUnreachableGateways(host: Host, wanted: readonly DesiredLinkState[]): Promise<readonly string[]> {
  const network = await readNetwork(host);
  if (!network.ok) return [network.error.message];
  const problems: string[] = [];
  for (const { id, gateways } of wanted.filter(({ isRequired }) => isRequired)) {
    for (const gateway of gateways) {
      if (await isNeighbourReachable(host, findLinkById(network.value, id), gateway)) continue;
      problems.push(`gateway ${gateway} does not respond on ${id}`);
    }
  }
  return problems;
}

/**
 * Lists what the boot network lacks to be the better choice. It needs an address to beat links that are down, and a
 * responding gateway to beat links whose gateway is unreachable.
 */
async function findBootNetworkProblems(host: Host, needsGateway: boolean): Promise<readonly string[]> {
  const network = await readNetwork(host);
  if (!network.ok) return [network.error.message];
  const { links, routes } = network.value;
  if (!listUplinks({}, { links }).some((link) => link.hasCarrier && listGlobalAddresses(link).length > 0))
    return ["an address"];
  if (!needsGateway) return [];
  const { device = "", gateway } = findDefaultRoute(routes) ?? {};
  return gateway !== undefined && (await isNeighbourReachable(host, findLinkById(network.value, device), gateway))
    ? []
    : ["a gateway"];
}
