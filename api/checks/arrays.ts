/** Decides whether a RAID array has a fault, and how to repair it. */
import { formatRaidMemberCount } from "../../raid/report.ts";
import { formatArrayStartHint } from "../../raid/start.ts";
import type { NodeAnswer } from "../node.ts";
import type { HealthProblem } from "./model.ts";

/** An array in one of these states is healthy or doing routine maintenance. */
const WORKING_STATES: ReadonlySet<string> = new Set(["healthy", "checking", "resyncing", "reshaping"]);
const LOST_MEMBER_STATES: ReadonlySet<string> = new Set(["failed", "detached", "missing"]);

export function findArrayProblem(array: NodeAnswer["storage"]["arrays"][number]): HealthProblem | undefined {
  const { name: subject, state, awaitsStart, members } = array;
  if (WORKING_STATES.has(state)) return undefined;
  const cause = `${state}, ${formatRaidMemberCount(array)}`;
  if (state === "rebuilding") return { code: "array-rebuilding", subject, cause };
  if (state !== "degraded") {
    if (awaitsStart === undefined) return { code: "array-failed", subject, cause };
    return { code: "array-failed", subject, cause, fix: formatArrayStartHint(subject, awaitsStart) };
  }
  const lost = members.filter((member) => LOST_MEMBER_STATES.has(member.state));
  const old = lost.find(({ serial = "" }) => /^[\w.:-]+$/.test(serial))?.serial ?? "SERIAL";
  const fix = `install a new disk, then run \`cctl disk replace NODE ${subject} --old ${old} --new SERIAL\` (\`cctl disk list NODE\` shows serials)`;
  return { code: "array-degraded", subject, cause, fix };
}
