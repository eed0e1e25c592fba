/**
 * Applies the document's network settings at first boot, before anything needs them. No operator is there to confirm
 * them, so the node checks them itself and rolls back links that work worse than those it booted with.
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
import { lintRequestedAddresses } from "../machine/address-lint.ts";
import { findStaleConfigArtifacts } from "./earlier/remove.ts";
import { findDefaultRoute, listGlobalAddresses, isPhysicalNic, type NetworkLink } from "../machine/facts.ts";
import { readNetwork } from "../network/read.ts";
import { applyConfigPartFiles } from "../parts/change.ts";
import { lintNetworkInterfaces } from "../network/lint.ts";
import { readUnmetLinkConditions, waitForNetworkConditions } from "../network/hooks.ts";
import { findLinkById, parseDesiredLinkState, type DesiredLinkState } from "../network/parse.ts";
import {
  RESOLVED_CONFIG_FILE,
  NETWORKD_FILE_PREFIX,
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
  const verdict = await applyLinksOrRevert(ports, files);
  if (verdict.ok && !verdict.value.ok)
    ports.warn(`network settings kept from before the reset: ${verdict.value.error.message}`);
  return verdict.ok ? ok(undefined) : verdict;
}

/**
 * Applies the document's links, DNS and NTP settings, and removes those of an earlier document in this first boot. It
 * is safe to run again.
 */
export async function applyFirstBootNetwork(ports: FirstBootNetworkDependencies, document: Document): AsyncResult {
  const { host, warn } = ports;
  const links = renderNetworkdFiles(document);
  const applied =
    links.length === 0 ? await replaceLinkFiles(ports, []) : await applyDocumentLinks(ports, document, links);
  if (!applied.ok) return applied;
  // The lease of a second interface may come late. If it never does, the plan refuses the document.
  await waitForNetworkConditions(host, () => findMissingNodeAddresses(host, document), ports.report);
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
): AsyncResult {
  const { host, report } = ports;
  // A network interface with a slow driver may appear after this program has started.
  const problems = await waitForNetworkConditions(host, () => findInterfaceProblems(host, document), report);
  if (problems.length > 0) {
    return fail("refused", "the document's links cannot be applied to this machine; nothing was changed", {
      details: problems.flatMap((finding) => finding.split("\n")),
      hint: "fix the document or the machine, then run 'cctl retry'",
    });
  }
  const marked = await host.files.write(unverifiedLinksMarkerPath(ports.paths), "", { mode: 0o600 });
  if (!marked.ok) return marked;
  const verdict = await applyLinksOrRevert(ports, files);
  const unmarked = verdict.ok ? await host.files.remove(unverifiedLinksMarkerPath(ports.paths)) : verdict;
  if (!unmarked.ok) return unmarked;
  return verdict.ok ? verdict.value : verdict;
}

async function findMissingNodeAddresses(host: Host, document: Document): Promise<readonly string[]> {
  if (document.node.addresses === undefined) return [];
  const network = await readNetwork(host);
  return (network.ok ? lintRequestedAddresses(document, network.value) : [network.error]).map(({ message }) => message);
}

async function findInterfaceProblems(host: Host, document: Document): Promise<readonly string[]> {
  const network = await readNetwork(host);
  return network.ok
    ? lintNetworkInterfaces(document, network.value).map((one) => formatFinding(one))
    : [network.error.message];
}

/**
 * Applies link files and reverts them if the boot network works better. The inner result says whether the links work.
 * An outer error means that they may be left partly applied.
 */
async function applyLinksOrRevert(
  ports: FirstBootNetworkDependencies,
  files: readonly RenderedFile[],
): Promise<Result<Awaited<AsyncResult>, AppError>> {
  const { host, report, warn } = ports;
  const wanted = files.map(({ content }) => parseDesiredLinkState(content));
  const waitForLinks = () => waitForNetworkConditions(host, () => readUnmetLinkConditions(host, wanted), report);
  report("configuring the document's network links");
  const set = await replaceLinkFiles(ports, files);
  if (!set.ok) return set;
  const down = await waitForLinks();
  const unmet =
    down.length > 0 ? down : await waitForNetworkConditions(host, () => findUnreachableGateways(host, wanted), report);
  if (unmet.length === 0) return ok(ok(undefined));
  const reason = unmet.join("; ");
  const reverted = await replaceLinkFiles(ports, []);
  if (!reverted.ok) return reverted;
  const trying = `${reason}; trying the boot-time network settings`;
  const bootNetworkProblems = await waitForNetworkConditions(
    host,
    () => findBootNetworkProblems(host, down.length === 0),
    () => report(trying),
  );
  const hint = "fix the cabling and run 'cctl retry' or reboot, or fix the document and run 'cctl apply'";
  if (bootNetworkProblems.length === 0) {
    return ok(
      fail("cut-off", `the document's links cut this node off from the network and were rolled back: ${reason}`, {
        hint,
      }),
    );
  }
  const reapplied = await replaceLinkFiles(ports, files);
  if (!reapplied.ok) return reapplied;
  const stillDown = await waitForLinks();
  if (stillDown.length > 0)
    return ok(fail("links", `the document's links failed to come up: ${stillDown.join("; ")}`, { hint }));
  if (down.length === 0) warn(`${reason}; keeping these links because the boot-time network settings work no better`);
  return ok(ok(undefined));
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
  if (!links.some((link) => isPhysicalNic(link) && link.hasCarrier && listGlobalAddresses(link).length > 0))
    return ["an address"];
  if (!needsGateway) return [];
  const { device = "", gateway } = findDefaultRoute(routes) ?? {};
  return gateway !== undefined && (await isNeighbourReachable(host, findLinkById(network.value, device), gateway))
    ? []
    : ["a gateway"];
}
