/** Read-only detail views. Each one belongs to a console key and renders an API response as plain lines. */
import { formatNetworkLines } from "../../api/messages/network.ts";
import type { NetworkAnswer } from "../../api/network.ts";
import { parseK0sLogLine } from "../../k0s/log-line.ts";
import { formatSize } from "../../lib/core/size.ts";
import type { ConfigStatusAnswer, DiskAnswer, LogLine, NodeAnswer } from "../../api/wire.ts";
import type { LocalApiGetter } from "./gather.ts";
import { formatVipHolder, toPrintableAscii } from "./frame.ts";

type DetailView = (get: LocalApiGetter) => Promise<readonly string[]>;

const WARNINGS_PATH = "/v1/logs?boot=current&level=warning&lines=100";
const LOG_LINES = 15;
const MAX_LOG_LINE_LENGTH = 300;

const views: Readonly<Record<string, DetailView>> = {
  l: async (get) => {
    const ofBoot = await fetchText(get, WARNINGS_PATH);
    // Searching months of a journal with few warnings can time out.
    const text = typeof ofBoot === "string" ? ofBoot : await fetchText(get, `${WARNINGS_PATH}&since=1h`);
    if (typeof text !== "string") return text.lines;
    const entries = parseNdjson<LogLine>(text).map((line) => ({
      time: line.at.slice(11, 19),
      message: `${line.unit.replace(/\.service$/, "")}: ${parseK0sLogLine(line).text}`.slice(0, MAX_LOG_LINE_LENGTH),
    }));
    // A unit that repeats one warning must not push the others out.
    const lines = entries
      .filter((entry) => entries.findLast(({ message }) => message === entry.message) === entry)
      .slice(-LOG_LINES)
      .map(({ time, message }) => `${time} ${message}`);
    return ["recent warnings of all units and the kernel (UTC):", ...(lines.length === 0 ? ["none"] : lines)];
  },
  d: async (get) => {
    const text = await fetchText(get, "/v1/disks");
    if (typeof text !== "string") return text.lines;
    const disks = (JSON.parse(text) as { readonly disks: readonly DiskAnswer[] }).disks;
    return [
      "disks:",
      ...disks.flatMap((disk) => {
        const { model, serial } = disk.identity;
        const name = [disk.path, model, serial].filter((part) => part !== undefined).join(" ");
        return [`${name}, ${formatSize(disk.sizeBytes)}`, `  ${disk.usable ? "usable" : "not usable"}: ${disk.reason}`];
      }),
    ];
  },
  n: async (get) => {
    const [network, text] = await Promise.all([fetchText(get, "/v1/network?check=true"), fetchText(get, "/v1/node")]);
    const site = typeof network === "string" ? formatNetworkLines(JSON.parse(network) as NetworkAnswer) : network.lines;
    if (typeof text !== "string") return typeof network === "string" ? ["network:", ...site, ...text.lines] : site;
    const node = JSON.parse(text) as NodeAnswer;
    return [
      "network:",
      ...site,
      ...node.overlay.flatMap((link) => [
        `${link.name} ${link.up ? "up" : "down"} ${link.addresses.join(" ")} public key ${link.publicKey ?? "unknown"}`,
        ...link.peers.flatMap((peer) => [
          `  peer ${peer.publicKey} ${peer.endpoint ?? ""} handshake ${peer.lastHandshake ?? "never"}`,
          ...(peer.cause === undefined ? [] : [`    ${peer.state}: ${peer.cause}`]),
        ]),
      ]),
      ...(node.ha === undefined ? [] : [`virtual IP ${node.ha.vip}${formatVipHolder(node.ha)}`]),
    ];
  },
  c: async (get) => {
    const text = await fetchText(get, "/v1/config/status");
    if (typeof text !== "string") return text.lines;
    const status = JSON.parse(text) as ConfigStatusAnswer;
    return [`configuration: ${status.state}`, ...status.reasons.map((reason) => `  ${reason.message}`)];
  },
};

/** Fetches and renders the detail view for a console key. Returns undefined if the key has no view. */
export async function loadConsoleDetailView(key: string, get: LocalApiGetter): Promise<readonly string[] | undefined> {
  const view = Object.hasOwn(views, key) ? views[key] : undefined;
  if (view === undefined) return undefined;
  try {
    return (await view(get)).map(toPrintableAscii);
  } catch {
    return ["failed to parse the API response"];
  }
}

async function fetchText(get: LocalApiGetter, path: string): Promise<string | { readonly lines: readonly string[] }> {
  const response = await get(path);
  return "text" in response ? response.text : { lines: [`api: ${response.problem}`] };
}

const parseNdjson = <T>(text: string): readonly T[] =>
  text.split("\n").flatMap((line) => (line.trim() === "" ? [] : [JSON.parse(line) as T]));
