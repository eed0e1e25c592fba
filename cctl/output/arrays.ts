/** Formats a RAID array for `cctl status`: its progress and its inactive members. */
import type { Fault } from "../../api/checks/faults.ts";
import { formatCheckName } from "../../api/checks/report.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { escapeControlChars } from "./printable.ts";

type ArrayAnswer = NodeAnswer["storage"]["arrays"][number];

export const formatInactiveRaidMembers = ({ members }: ArrayAnswer): readonly string[] =>
  members
    .filter(({ state }) => state !== "active")
    .map(({ serial, device, state }) => {
      const name = [serial === undefined ? "" : `serial ${serial}`, device ?? ""].join(" ").trim();
      return escapeControlChars(`${name || "a disk"}: ${state}`);
    });

export const formatPercent = (done: number | undefined): string => (done === undefined ? "" : `${done.toFixed(0)} %`);

/** Returns the array that a fault is about, if any. */
export const findFaultyArray = ({ storage }: NodeAnswer, { name }: Fault): ArrayAnswer | undefined =>
  storage.arrays.find((array) => name === formatCheckName({ code: "array-degraded", subject: array.name }));

export const withArrayLevelAndProgress = (cause: string, { level, progressPercent }: ArrayAnswer): string =>
  [cause, level, formatPercent(progressPercent)].filter((part) => part !== "").join(", ");
