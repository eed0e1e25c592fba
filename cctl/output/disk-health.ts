/** Formats the rows of `cctl status` about RAID scrubs, trims and disk health. */
import type { CareAnswer, ScrubAnswer, SmartAnswer, TrimAnswer } from "../../api/disk-health.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type Colorizer, escapeControlChars } from "./printable.ts";

type Parts = readonly (string | undefined | false)[];

export function formatDiskHealthRows(
  diskHealth: CareAnswer | undefined,
  paint: Colorizer,
): [label: string, text: string][] {
  if (diskHealth === undefined) return [];
  const row = (label: string, parts: Parts, isNotable: boolean): [string, string] => {
    const text = escapeControlChars(parts.filter((part) => typeof part === "string").join(", "));
    return [label, isNotable ? paint(text, "yellow") : text];
  };
  return [
    ...diskHealth.scrubs.map((each) =>
      row("scrub", scrubParts(each), each.problem !== undefined || (each.last?.unreadableSectors ?? 0) > 0),
    ),
    ...diskHealth.trims.map((each) => row("trim", trimParts(each), each.state === "failed")),
    ...diskHealth.disks.map((each) => row("disk", diskParts(each), (each.last?.health ?? "passed") !== "passed")),
  ];
}

const day = (time: string): string => time.slice(0, 10);

const scrubParts = ({ array, last, dueAt, problem }: ScrubAnswer): Parts => [
  array,
  last === undefined
    ? "none yet"
    : `last ${day(last.at)}: ${last.mismatchedSectors} mismatched, ${last.unreadableSectors} unreadable, ${last.correctedSectors} corrected sectors`,
  `due ${day(dueAt)}`,
  problem,
];

function trimParts({ mount, state, last, dueAt, problem }: TrimAnswer): Parts {
  if (state === "unsupported") return [mount, "the device does not support discard"];
  return [
    mount,
    last === undefined ? "none yet" : `last ${day(last.at)}: ${formatSize(last.trimmedBytes)}`,
    `due ${day(dueAt)}`,
    problem,
  ];
}

function diskParts({ device, serial, last, silence }: SmartAnswer): Parts {
  const name = serial === undefined ? device : `serial ${serial} ${device}`;
  const noDataReason =
    silence && { unsupported: "no SMART", asleep: "asleep", "no-answer": "no SMART response" }[silence];
  if (last === undefined) return [name, noDataReason];
  const counted = (count: number | undefined, what: string): string | false => (count ?? 0) > 0 && `${count} ${what}`;
  return [
    name,
    `SMART ${last.health}`,
    ...last.reasons,
    last.temperatureCelsius !== undefined && `${last.temperatureCelsius} °C`,
    counted(last.unreadableSectors, "unreadable sectors"),
    counted(last.reallocatedSectors, "reallocated sectors"),
    counted(last.mediaErrors, "media errors"),
    counted(last.wearPercent, "% worn"),
    noDataReason && `${noDataReason} (last read ${day(last.at)})`,
  ];
}
