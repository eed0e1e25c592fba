/** What `cctl status` says of an array: how far it is, the members that do not serve, and the cure. */
import type { NodeAnswer } from "../../api/wire.ts";
import { printable } from "./printable.ts";

type ArrayAnswer = NodeAnswer["storage"]["arrays"][number];

export const memberLines = ({ members = [] }: ArrayAnswer): readonly string[] =>
  members
    .filter(({ state }) => state !== "active")
    .map(({ serial, device, state }) => {
      const name = [serial === undefined ? "" : `serial ${serial}`, device ?? ""].join(" ").trim();
      return printable(`${name || "a disk"}: ${state}`);
    });

/** `node`: what it is called here. One that awaits a start says its cure itself. */
export function cureOf({ name, state, awaitsStart, members = [] }: ArrayAnswer, node: string): string | undefined {
  if (awaitsStart !== undefined) return undefined;
  if (state === "rebuilding") return "it mends itself, and stays in use meanwhile";
  if (state !== "degraded")
    return printable(`connect its disks again, and reboot; cctl disks ${node} shows which are there`);
  const lost = members.filter((member) => ["failed", "detached", "missing"].includes(member.state));
  const old = lost.find(({ serial = "" }) => /^[\w.:-]+$/.test(serial))?.serial ?? "SERIAL";
  const replace = `cctl disk replace ${node} ${name} --old ${old} --new SERIAL`;
  return printable(`put in a new disk, then: ${replace} (cctl disks ${node} shows serials)`);
}

export const percent = (done: number | undefined): string => (done === undefined ? "" : `${done.toFixed(0)} %`);

/** The node's sentence about it, with its level and progress before the advice that may follow a semicolon. */
export function withLevel(said: string, { level, progressPercent }: ArrayAnswer): string {
  const [state = "", ...advice] = said.split("; ");
  return [[state, level, percent(progressPercent)].filter((part) => part !== "").join(", "), ...advice].join("; ");
}
