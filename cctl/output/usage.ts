/** Formats the rows of `cctl status` about CPU load, memory, disk space and temperatures. */
import type { UsageAnswer } from "../../api/usage.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type Colorizer, formatShortDuration, escapeControlChars } from "./printable.ts";

/** Memory and filesystems are highlighted when less than this fraction is free. */
const LOW_FREE_FRACTION = 0.1;
/** A sensor is highlighted when it is this close to its manufacturer's critical temperature. */
const CRITICAL_MARGIN_CELSIUS = 10;

export function formatResourceUsageRows(
  usage: UsageAnswer | undefined,
  paint: Colorizer,
): [label: string, text: string][] {
  const { overSeconds, processor, memory, filesystems = [], disks = [], temperatures = [] } = usage ?? {};
  const mark = (text: string, isNotable: boolean): string =>
    isNotable ? paint(escapeControlChars(text), "yellow") : escapeControlChars(text);
  const free = (what: string, available: number, size: number): string =>
    mark(`${what}${formatSize(available)} of ${formatSize(size)} free`, available < size * LOW_FREE_FRACTION);
  const percent = (value: number): string => `${Math.round(value)} % busy`;
  const rows: [string, readonly (string | undefined | false)[]][] = [
    [
      "CPU",
      [
        processor && escapeControlChars(`${processor.count} ${processor.count === 1 ? "thread" : "threads"}`),
        processor?.busyPercent !== undefined &&
          `${percent(processor.busyPercent)} over the last ${formatShortDuration(overSeconds ?? 0)}`,
        processor?.load && `load ${processor.load.map((each) => each.toFixed(2)).join(" ")}`,
      ],
    ],
    ["memory", [memory && free("", memory.availableBytes, memory.totalBytes)]],
    [
      "disk space",
      filesystems.map(({ path, availableBytes, sizeBytes }) => free(`${path} `, availableBytes, sizeBytes)),
    ],
    [
      "disk load",
      disks.map(
        ({ device, busyPercent }) =>
          busyPercent !== undefined && `${escapeControlChars(device)} ${percent(busyPercent)}`,
      ),
    ],
    [
      "temperature",
      temperatures.map(({ sensor, celsius, criticalCelsius = Number.POSITIVE_INFINITY }) => {
        const isNear = celsius >= criticalCelsius - CRITICAL_MARGIN_CELSIUS;
        return mark(`${sensor} ${Math.round(celsius)} °C${isNear ? ` (critical at ${criticalCelsius})` : ""}`, isNear);
      }),
    ],
  ];
  return rows.flatMap(([label, parts]): [string, string][] => {
    const text = parts.filter((part) => typeof part === "string").join(", ");
    return text === "" ? [] : [[label, text]];
  });
}
