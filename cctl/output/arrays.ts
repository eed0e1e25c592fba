/** Formats a RAID array for `cctl status`: its progress, its inactive members and how to repair it. */
import type { NodeAnswer } from "../../api/wire.ts";
import { escapeControlChars } from "./printable.ts";

type ArrayAnswer = NodeAnswer["storage"]["arrays"][number];

export const formatInactiveRaidMembers = ({ members = [] }: ArrayAnswer): readonly string[] =>
  members
    .filter(({ state }) => state !== "active")
    .map(({ serial, device, state }) => {
      const name = [serial === undefined ? "" : `serial ${serial}`, device ?? ""].join(" ").trim();
      return escapeControlChars(`${name || "a disk"}: ${state}`);
    });

/**
 * Returns advice on repairing an array; `node` is the node's local name. Returns undefined for an array that awaits a
 * start, because the node's message already has the advice.
 */
export function formatArrayRepairHint(
  { name, state, awaitsStart, members = [] }: ArrayAnswer,
  node: string,
): string | undefined {
  if (awaitsStart !== undefined) return undefined;
  if (state === "rebuilding") return "the array rebuilds automatically and stays in use meanwhile";
  if (state !== "degraded")
    return escapeControlChars(
      `reconnect the array's disks and reboot; cctl disk list ${node} lists the detected disks`,
    );
  const lost = members.filter((member) => ["failed", "detached", "missing"].includes(member.state));
  const old = lost.find(({ serial = "" }) => /^[\w.:-]+$/.test(serial))?.serial ?? "SERIAL";
  const replace = `cctl disk replace ${node} ${name} --old ${old} --new SERIAL`;
  return escapeControlChars(`install a new disk, then run: ${replace} (cctl disk list ${node} shows serials)`);
}

export const formatPercent = (done: number | undefined): string => (done === undefined ? "" : `${done.toFixed(0)} %`);

/**
 * Inserts the RAID level and progress into the node's message about an array, before any advice that follows a
 * semicolon.
 */
export function withArrayLevelAndProgress(message: string, { level, progressPercent }: ArrayAnswer): string {
  const [state = "", ...advice] = message.split("; ");
  return [[state, level, formatPercent(progressPercent)].filter((part) => part !== "").join(", "), ...advice].join(
    "; ",
  );
}
