/** Builds journalctl arguments. Caller input is validated here and only ever appears as the value of an option. */
import { JOURNAL_FIELDS } from "./parse.ts";
import { KERNEL_LOG_SOURCE } from "../../api/activity.ts";

export interface JournalSelector {
  /** The units to read. An empty list selects the whole journal. */
  readonly units: readonly string[] | typeof KERNEL_LOG_SOURCE;
  /** 0 is the current boot and -1 the previous one. Undefined selects all boots in the journal. */
  readonly boot?: number | undefined;
}

/** A unit name must not start with a dash, or contain `*`, `?` or `[`, which journalctl would expand. */
const UNIT_NAME_PATTERN = /^[\w:.@\\][\w:.@\\-]{0,246}$/;
const UNIT_SUFFIX_PATTERN = /\.(?:service|socket|device|mount|automount|swap|target|path|timer|slice|scope)$/;

/**
 * Returns the full systemd unit name, adding `.service` if it has no type suffix. Returns undefined for an invalid
 * name.
 */
export function normalizeUnitName(name: string): string | undefined {
  if (!UNIT_NAME_PATTERN.test(name)) return undefined;
  return UNIT_SUFFIX_PATTERN.test(name) ? name : `${name}.service`;
}

const CURSOR = /^s=[0-9a-f]{32};i=[0-9a-f]{1,16};b=[0-9a-f]{32}(?:;[mtx]=[0-9a-f]{1,16}){3}$/;

/**
 * A journal position is a journalctl cursor or, if no line has provided a cursor yet, `@` followed by Unix
 * milliseconds.
 */
export const isJournalPosition = (text: string): boolean => /^@\d{1,15}$/.test(text) || CURSOR.test(text);
export const journalPositionAtTime = (atMs: number): string => `@${Math.max(0, atMs)}`;

/**
 * Compares two cursors without their leading file-specific fields, which change when journald moves a line from memory
 * to disk.
 */
export const isSameJournalEntry = (a: string, b: string): boolean => stripFileFields(a) === stripFileFields(b);
const stripFileFields = (cursor: string): string => cursor.slice(cursor.indexOf(";b=") + 1);

export interface JournalPageRequest {
  readonly direction: "older" | "newer";
  /** The position to start from. Undefined starts at the newest line. */
  readonly from: string | undefined;
  readonly count: number;
}

/**
 * The output includes the line at the cursor, because `--after-cursor` skips a different line if that one no longer
 * exists.
 */
export function buildJournalctlArgv(
  { units, boot }: JournalSelector,
  { direction, from, count }: JournalPageRequest,
): string[] {
  // Unix seconds avoid time zone and locale mistakes.
  const start = (position: string): string =>
    position.startsWith("@") ? `--since=@${(Number(position.slice(1)) / 1000).toFixed(3)}` : `--cursor=${position}`;
  // When reading forward from a cursor in the current boot, later lines are wanted even if the node has rebooted since.
  const isAnyBoot = boot === undefined || (boot === 0 && direction === "newer" && CURSOR.test(from ?? ""));
  return [
    "journalctl",
    "--no-pager",
    "--output=json",
    `--output-fields=${JOURNAL_FIELDS.join(",")}`,
    // `--dmesg` is not used, because it covers only one boot.
    ...(units === KERNEL_LOG_SOURCE ? ["_TRANSPORT=kernel"] : units.map((unit) => `--unit=${unit}`)),
    ...(isAnyBoot ? [] : [`--boot=${boot}`]),
    ...(direction === "older" ? ["--reverse", `--lines=${count}`] : [`--lines=+${count}`]),
    ...(from === undefined ? [] : [start(from)]),
  ];
}
