/** The tabs of a node. */
import type { ConfigStatusAnswer, DiskAnswer, NodeAnswer } from "../../../contract/wire.ts";
import { formatSize } from "../../../disks/describe.ts";
import { countMembers } from "../../../raid/report.ts";
import { type Operation, isOver } from "../../../state/model.ts";
import { coloured } from "../../printable.ts";
import { DISK_COLUMNS, diskCells, operationText, requesterText, time } from "../../text/lists.ts";
import { configStatusText } from "../../text/plan.ts";
import { isQuiet, statusRows } from "../../text/status.ts";
import type { Line, Section, Tone } from "../model.ts";
import { line, linesOf } from "./lines.ts";
import { hasFailed } from "./look.ts";

/** Labels of `cctl status` whose rows have a tab of their own. */
const STORAGE = ["volume", "mount", "scrub", "trim", "disk"];
const ELSEWHERE = [...STORAGE, "array", "overlay", "address"];

/** Rows of `cctl status`; one without a label goes on with the one before it. */
function statusFacts(title: string, node: NodeAnswer, isWanted: (label: string) => boolean): readonly Section[] {
  const facts: [string, Line[]][] = [];
  for (const [label, text] of statusRows(node, coloured)) {
    const last = facts.at(-1);
    if (last !== undefined && (label === "" || label === last[0])) last[1].push(...linesOf(text));
    else facts.push([label, [...linesOf(text)]]);
  }
  const wanted = facts.filter(([label]) => isWanted(label));
  return wanted.length === 0 ? [] : [{ title, facts: wanted }];
}

const table = (title: string, head: readonly string[], rows: readonly (readonly Line[])[]): Section =>
  rows.length === 0 ? { title, note: line("none", "quiet") } : { title, head, rows };

export const statusSections = (node: NodeAnswer): readonly Section[] =>
  statusFacts("Status", node, (label) => !ELSEWHERE.includes(label));

export function storageSections(node: NodeAnswer): readonly Section[] {
  const rows = node.storage.arrays.flatMap((array) => {
    const { name, level, state, members = [], progressPercent } = array;
    const progress = progressPercent === undefined ? "" : `, ${progressPercent.toFixed(0)} %`;
    const own = [
      line(name, "strong"),
      line(level),
      line(`${state}, ${countMembers(array)}${progress}`, array.active < array.expected ? "bad" : undefined),
    ];
    if (members.length === 0) return [[...own, [], [], []]];
    return members.map(({ serial, device, state: is }, at) => [
      ...(at === 0 ? own : [[], [], []]),
      line(serial, "code"),
      line(device),
      line(is, is === "active" || is === "spare" ? undefined : is === "rebuilding" ? "warn" : "bad"),
    ]);
  });
  return [
    table("Arrays", ["array", "level", "state", "serial", "device", "member"], rows),
    ...statusFacts("Filesystems and disk health", node, (label) => STORAGE.includes(label)),
  ];
}

export function diskSections(disks: readonly DiskAnswer[]): readonly Section[] {
  const cells = (disk: DiskAnswer): readonly Line[] =>
    diskCells(disk).map((text, at) => line(text, DISK_COLUMNS[at] === "SERIAL" ? "code" : undefined));
  return [table("Disks", DISK_COLUMNS, disks.map(cells))];
}

export function networkSections(node: NodeAnswer): readonly Section[] {
  const size = (bytes: number | undefined): Line => line(bytes === undefined ? undefined : formatSize(bytes));
  const overlays = node.overlay.flatMap(({ name, up, addresses, listenPort, publicKey, peers }): Section[] => [
    {
      title: `Overlay ${name}`,
      facts: [
        ["link", [up ? line("up") : line("down", "bad")]],
        ["addresses", [line(addresses.join(", "))]],
        ["port", [line(listenPort?.toString())]],
        ["key", [line(publicKey, "code")]],
      ],
    },
    table(
      `Peers of ${name}`,
      ["key", "state", "endpoint", "handshake", "received", "sent"],
      peers.map(({ state, cause, ...peer }) => [
        line(peer.publicKey, "code"),
        cause === undefined ? line(state) : line(`${state}: ${cause}`, isQuiet(state) ? undefined : "bad"),
        line(peer.endpoint),
        line(peer.lastHandshake ?? "none yet"),
        size(peer.receivedBytes),
        size(peer.sentBytes),
      ]),
    ),
  ]);
  const shared = statusFacts("Shared address", node, (label) => label === "address");
  return [
    ...(shared.length > 0 ? shared : [table("Shared address", [], [])]),
    ...(overlays.length > 0 ? overlays : [table("Overlay", [], [])]),
  ];
}

export function configurationSections(answer: ConfigStatusAnswer): readonly Section[] {
  if (answer.state === "in-sync") return [{ title: "In sync", note: line("The node is what was last applied.") }];
  return [{ title: "What differs", listing: linesOf(configStatusText(answer, coloured)) }];
}

export function operationSections(operations: readonly Operation[]): readonly Section[] {
  const toneOf = (operation: Operation): Tone | undefined =>
    hasFailed(operation) ? "bad" : isOver(operation.phase) ? undefined : "warn";
  const rows = operations.map((operation) => [
    line(time(operation.createdAtMs)),
    line(operation.kind),
    line(operation.phase, toneOf(operation)),
    line(requesterText(operation.requester)),
    line((operation.failureReason ?? operation.message)?.split("\n", 1)[0]),
  ]);
  return [
    ...operations.slice(0, 1).map((latest) => ({ title: "The latest", listing: linesOf(operationText(latest)) })),
    table("Operations", ["began", "kind", "phase", "asked by", "says"], rows),
  ];
}
