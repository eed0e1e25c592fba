/** Read-only detail views. Each one belongs to a console key and renders an API response as plain lines. */
import type { ConfigStatusAnswer, DiskAnswer, LogLine, NodeAnswer } from "../../api/wire.ts";
import type { LocalApiGetter } from "./gather.ts";
import { formatVipHolder, toPrintableAscii } from "./frame.ts";

type DetailView = (get: LocalApiGetter) => Promise<readonly string[]>;

const views: Readonly<Record<string, DetailView>> = {
  l: async (get) => {
    const text = await fetchText(get, "/v1/logs?unit=corium-bootstrap.service&lines=18");
    if (typeof text !== "string") return text.lines;
    const lines = parseNdjson<LogLine>(text).map((line) => `${line.at.slice(11, 19)} ${line.message}`);
    return ["log of corium-bootstrap:", ...(lines.length === 0 ? ["no entries yet"] : lines)];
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
        return [`${name}, ${disk.sizeBytes} bytes`, `  ${disk.usable ? "usable" : "not usable"}: ${disk.reason}`];
      }),
    ];
  },
  n: async (get) => {
    const text = await fetchText(get, "/v1/node");
    if (typeof text !== "string") return text.lines;
    const node = JSON.parse(text) as NodeAnswer;
    return [
      "network:",
      ...node.overlay.flatMap((link) => [
        `${link.name} ${link.up ? "up" : "down"} ${link.addresses.join(" ")} public key ${link.publicKey ?? "unknown"}`,
        ...link.peers.flatMap((peer) => [
          `  peer ${peer.publicKey} ${peer.endpoint ?? ""} handshake ${peer.lastHandshake ?? "never"}`,
          ...(peer.cause === undefined ? [] : [`    ${peer.state ?? "no contact"}: ${peer.cause}`]),
        ]),
      ]),
      ...(node.ha === undefined ? [] : [`virtual IP ${node.ha.vip}${formatVipHolder(node.ha)}`]),
      ...(node.overlay.length === 0 && node.ha === undefined ? ["no overlay or virtual IP is configured"] : []),
    ];
  },
  c: async (get) => {
    const text = await fetchText(get, "/v1/config/status");
    if (typeof text !== "string") return text.lines;
    const status = JSON.parse(text) as ConfigStatusAnswer;
    return [`configuration: ${status.state}`, ...status.reasons.map((reason) => `  ${reason.message}`)];
  },
};

export const DETAIL_VIEW_KEYS: readonly string[] = Object.keys(views);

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
