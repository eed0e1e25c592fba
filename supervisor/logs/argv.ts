/** What journalctl is asked. Whatever a caller gave is the value of an option, and was checked here. Pure. */
import { JOURNAL_FIELDS, KERNEL } from "./parse.ts";

export interface JournalSource {
  /** Empty: everything in the journal. */
  readonly units: readonly string[] | typeof KERNEL;
  /** 0 is this one, -1 the one before; absent: all that the journal has. */
  readonly boot?: number | undefined;
}

/** Without `*`, `?` and `[`, which journalctl would expand, and without a dash at its beginning. */
const UNIT = /^[\w:.@\\][\w:.@\\-]{0,246}$/;
const KINDS = /\.(?:service|socket|device|mount|automount|swap|target|path|timer|slice|scope)$/;

/** With its kind, as systemd calls it; undefined for what is no name of a unit. */
export function unitNamed(name: string): string | undefined {
  if (!UNIT.test(name)) return undefined;
  return KINDS.test(name) ? name : `${name}.service`;
}

const CURSOR = /^s=[0-9a-f]{32};i=[0-9a-f]{1,16};b=[0-9a-f]{32}(?:;[mtx]=[0-9a-f]{1,16}){3}$/;

/** A place in the journal is a cursor of its own, or `@` and milliseconds since 1970 where no line has given one. */
export const isPlace = (text: string): boolean => /^@\d{1,15}$/.test(text) || CURSOR.test(text);
export const placeAt = (atMs: number): string => `@${Math.max(0, atMs)}`;

/** A cursor begins with the file's own numbers, and a line has others once it was moved from memory to the disk. */
export const isSameLine = (a: string, b: string): boolean => withoutFile(a) === withoutFile(b);
const withoutFile = (cursor: string): string => cursor.slice(cursor.indexOf(";b=") + 1);

export interface JournalStep {
  readonly direction: "older" | "newer";
  /** Absent: from the newest line. */
  readonly from: string | undefined;
  readonly count: number;
}

/** The line of a cursor is printed too: `--after-cursor` passes over another one where that line is gone. */
export function journalArgv({ units, boot }: JournalSource, { direction, from, count }: JournalStep): string[] {
  // Seconds since 1970: no zone and no locale to get wrong.
  const start = (place: string): string =>
    place.startsWith("@") ? `--since=@${(Number(place.slice(1)) / 1000).toFixed(3)}` : `--cursor=${place}`;
  // What follows a line of this boot is wanted also when the node has booted since.
  const isAnyBoot = boot === undefined || (boot === 0 && direction === "newer" && CURSOR.test(from ?? ""));
  return [
    "journalctl",
    "--no-pager",
    "--output=json",
    `--output-fields=${JOURNAL_FIELDS.join(",")}`,
    // Not `--dmesg`, which knows one boot only.
    ...(units === KERNEL ? ["_TRANSPORT=kernel"] : units.map((unit) => `--unit=${unit}`)),
    ...(isAnyBoot ? [] : [`--boot=${boot}`]),
    ...(direction === "older" ? ["--reverse", `--lines=${count}`] : [`--lines=+${count}`]),
    ...(from === undefined ? [] : [start(from)]),
  ];
}
