/**
 * Pure functions that report the arrays of a mirrored system as a single array, which is healthy only if all of them
 * are.
 */
import type { ArrayReport, WantedArray } from "../../raid/report.ts";
import { arrayNameOf, arrayUuidOf, MIRRORED_ROLES } from "../uuids.ts";
import { MIRROR_WIDTH } from "./model.ts";

/** The name under which the status, the console and `cctl` show the combined system arrays. */
export const SYSTEM_ARRAY = "system";

export const systemArrays = (installation: string): readonly WantedArray[] =>
  MIRRORED_ROLES.map((role) => ({
    name: arrayNameOf(role),
    uuid: arrayUuidOf(installation, role),
    level: "raid1",
    memberCount: MIRROR_WIDTH,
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
const rankOf = ({ state }: ArrayReport): number => STATES_WORST_FIRST.indexOf(state);

/** Combines the system arrays into one report, with the worst state and the lowest number of active members. */
export function joinSystem(reports: readonly ArrayReport[]): ArrayReport | undefined {
  const [worst] = reports.toSorted((a, b) => rankOf(a) - rankOf(b));
  if (worst === undefined) return undefined;
  return { ...worst, name: SYSTEM_ARRAY, active: Math.min(...reports.map(({ active }) => active)) };
}
