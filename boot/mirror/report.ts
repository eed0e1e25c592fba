/**
 * Pure functions that report the arrays of a mirrored system as a single array, which is healthy only if all of them
 * are.
 */
import type { RaidArrayStatus, ExpectedArray } from "../../raid/report.ts";
import { getSystemArrayName, deriveSystemArrayUuid, MIRRORED_PARTITION_ROLES } from "../uuids.ts";
import { MIRROR_DISK_COUNT } from "./model.ts";

/** The name under which the status, the console and `cctl` show the combined system arrays. */
export const SYSTEM_ARRAY_NAME = "system";

export const listExpectedSystemArrays = (installation: string): readonly ExpectedArray[] =>
  MIRRORED_PARTITION_ROLES.map((role) => ({
    name: getSystemArrayName(role),
    uuid: deriveSystemArrayUuid(installation, role),
    level: "raid1",
    memberCount: MIRROR_DISK_COUNT,
  }));

const STATES_WORST_FIRST = [
  "failed",
  "missing",
  "inactive",
  "degraded",
  "rebuilding",
  "resyncing",
  "reshaping",
  "checking",
  "healthy",
];
const rankOf = ({ state }: RaidArrayStatus): number => STATES_WORST_FIRST.indexOf(state);

/** Combines the system arrays into one report, with the worst state and the lowest number of active members. */
export function combineSystemArrayReports(reports: readonly RaidArrayStatus[]): RaidArrayStatus | undefined {
  const [worst] = reports.toSorted((a, b) => rankOf(a) - rankOf(b));
  if (worst === undefined) return undefined;
  return { ...worst, name: SYSTEM_ARRAY_NAME, active: Math.min(...reports.map(({ active }) => active)) };
}
