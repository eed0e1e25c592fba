/**
 * The document's network at first boot, before anything needs it. Nobody is there to confirm it, so the node judges: links
 * that do worse than those that the machine was booted with are taken back.
 */
import type { Document } from "../../config/document.ts";
import { findUnwritten } from "../../lib/files/write.ts";
import { whoAnswers } from "../../k0s/vip/ask.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { ownAddressOn } from "../machine/addresses.ts";
import { findEarlier } from "./earlier/remove.ts";
import { defaultRoute, globalAddresses, isNic, type Link } from "../machine/facts.ts";
import { readNetwork } from "../network/read.ts";
import { changeParts } from "../parts/change.ts";
import { lintCards } from "../network/lint.ts";
import { readLacks, waitUntilNothingLacks } from "../network/notices.ts";
import { findLink, parseWantedLink, type WantedLink } from "../network/parse.ts";
import {
  DNS_FILE,
  LINK_PREFIX,
  NETWORK_FOLDER,
  renderDns,
  renderLinks,
  renderTime,
  TIME_FILE,
} from "../network/render.ts";

export interface NetworkPorts {
  readonly host: Host;
  readonly paths: Pick<Paths, "stateDir">;
  readonly report: (message: string) => void;
  readonly warn: (message: string) => void;
}

type Done = Promise<Result<void, AppError>>;

/** There from before the links are written until they are judged. */
const trialPath = ({ paths }: NetworkPorts): string => `${paths.stateDir}/state/links-on-trial`;

/** After a cut in the middle of a trial: the document itself may only be reached over the boot's network. */
export async function dropUnjudgedLinks(ports: NetworkPorts): Done {
  const mark = await ports.host.files.stat(trialPath(ports));
  if (!mark.ok || mark.value === null) return mark.ok ? ok(undefined) : mark;
  const dropped = await setLinks(ports, []);
  return dropped.ok ? ports.host.files.remove(trialPath(ports)) : dropped;
}

/** A reset leaves the links, and the machine may have been carried to another site since. */
export async function judgeKeptLinks(ports: NetworkPorts): Done {
  const paths = await listLinks(ports.host);
  if (!paths.ok || paths.value.length === 0) return paths.ok ? ok(undefined) : paths;
  const files: RenderedFile[] = [];
  for (const path of paths.value) {
    const text = await ports.host.files.readText(path);
    if (!text.ok) return text;
    files.push({ path, mode: 0o644, content: text.value });
  }
  const judged = await judgeLinks(ports, files);
  if (judged.ok && !judged.value.ok) ports.warn(`from before the reset: ${judged.value.error.message}`);
  return judged.ok ? ok(undefined) : judged;
}

/** Also removes what an earlier document of this first boot had set. May be run again. */
export async function raiseNetwork(ports: NetworkPorts, document: Document): Done {
  const { host, warn } = ports;
  const links = renderLinks(document);
  const raised = links.length === 0 ? await setLinks(ports, []) : await tryLinks(ports, document, links);
  if (!raised.ok) return raised;
  const files = [...renderDns(document), ...renderTime(document)];
  const unwanted = [DNS_FILE, TIME_FILE].filter((path) => !files.some((file) => file.path === path));
  const earlier = await findEarlier(host, { files: unwanted, volumes: [] });
  return changeParts({ host, reason: "first-boot", warn }, [...files, ...earlier.files.map((path) => ({ path }))]);
}

async function tryLinks(ports: NetworkPorts, document: Document, files: readonly RenderedFile[]): Done {
  const { host, report } = ports;
  // A card whose driver is slow may show up after this program has started.
  const wrong = await waitUntilNothingLacks(host, () => readWrongCards(host, document), report);
  if (wrong.length > 0) {
    return fail("refused", "this machine can't have the document's links, nothing was changed", {
      details: wrong.flatMap((finding) => finding.split("\n")),
      hint: "correct the document or the machine, then 'cctl retry'",
    });
  }
  const marked = await host.files.write(trialPath(ports), "", { mode: 0o600 });
  if (!marked.ok) return marked;
  const judged = await judgeLinks(ports, files);
  const unmarked = judged.ok ? await host.files.remove(trialPath(ports)) : judged;
  if (!unmarked.ok) return unmarked;
  return judged.ok ? judged.value : judged;
}

async function readWrongCards(host: Host, document: Document): Promise<readonly string[]> {
  const network = await readNetwork(host);
  return network.ok ? lintCards(document, network.value).map((one) => formatFinding(one)) : [network.error.message];
}

/** The verdict; an error instead of it leaves the links half set. */
async function judgeLinks(
  ports: NetworkPorts,
  files: readonly RenderedFile[],
): Promise<Result<Awaited<Done>, AppError>> {
  const { host, report, warn } = ports;
  const wanted = files.map(({ content }) => parseWantedLink(content));
  const waitForLinks = () => waitUntilNothingLacks(host, () => readLacks(host, wanted), report);
  report("setting the document's links");
  const set = await setLinks(ports, files);
  if (!set.ok) return set;
  const down = await waitForLinks();
  const lacks = down.length > 0 ? down : await waitUntilNothingLacks(host, () => readSilent(host, wanted), report);
  if (lacks.length === 0) return ok(ok(undefined));
  const why = lacks.join("; ");
  const back = await setLinks(ports, []);
  if (!back.ok) return back;
  const trying = `${why}: trying the network that the machine was booted with`;
  const worse = await waitUntilNothingLacks(
    host,
    () => readBootLacks(host, down.length === 0),
    () => report(trying),
  );
  const hint = "correct the document or the cabling, then 'cctl apply' it, 'cctl retry' or start the node again";
  if (worse.length === 0) {
    return ok(fail("cut-off", `the document's links cut this node off and were taken back: ${why}`, { hint }));
  }
  const again = await setLinks(ports, files);
  if (!again.ok) return again;
  const still = await waitForLinks();
  if (still.length > 0) return ok(fail("links", `the document's links do not come up: ${still.join("; ")}`, { hint }));
  if (down.length === 0) warn(`${why}; the links stay, for the network that the machine was booted with is no better`);
  return ok(ok(undefined));
}

/** These files, and no others of links. What is as it should be stays untouched, and so does its link. */
async function setLinks({ host, warn }: NetworkPorts, files: readonly RenderedFile[]): Done {
  const there = await listLinks(host);
  if (!there.ok) return there;
  const gone = there.value.filter((path) => !files.some((file) => file.path === path)).map((path) => ({ path }));
  const unwritten = await findUnwritten(host, files);
  return unwritten.ok ? changeParts({ host, reason: "first-boot", warn }, [...unwritten.value, ...gone]) : unwritten;
}

async function listLinks({ files }: Host): Promise<Result<readonly string[], AppError>> {
  const names = await files.list(NETWORK_FOLDER);
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : names;
  return ok(names.value.filter((name) => name.startsWith(LINK_PREFIX)).map((name) => `${NETWORK_FOLDER}/${name}`));
}

/** By ARP or neighbour discovery, which a router answers even where it drops pings. */
async function isHeard(host: Host, link: Link | undefined, address: string): Promise<boolean> {
  if (link === undefined) return false;
  const own = ownAddressOn(link, address);
  const answers = await whoAnswers(host, { device: link.name, address, ...(own === undefined ? {} : { own }) });
  return answers !== undefined && answers.length > 0;
}

async function readSilent(host: Host, wanted: readonly WantedLink[]): Promise<readonly string[]> {
  const network = await readNetwork(host);
  if (!network.ok) return [network.error.message];
  const silent: string[] = [];
  for (const { id, gateways } of wanted.filter(({ isRequired }) => isRequired)) {
    for (const gateway of gateways) {
      if (await isHeard(host, findLink(network.value, id), gateway)) continue;
      silent.push(`the gateway ${gateway} does not answer on ${id}`);
    }
  }
  return silent;
}

/** The boot's network is better than links that are down if it has an address, and than a silent gateway if its own answers. */
async function readBootLacks(host: Host, needsGateway: boolean): Promise<readonly string[]> {
  const network = await readNetwork(host);
  if (!network.ok) return [network.error.message];
  const { links, routes } = network.value;
  if (!links.some((link) => isNic(link) && link.hasCarrier && globalAddresses(link).length > 0)) return ["an address"];
  if (!needsGateway) return [];
  const { device = "", gateway } = defaultRoute(routes) ?? {};
  return gateway !== undefined && (await isHeard(host, findLink(network.value, device), gateway)) ? [] : ["a gateway"];
}
