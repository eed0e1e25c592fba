/**
 * Where a logged upgrade is cut. Nearly all of its bytes are the bundle and the slot, and nearly all that can go wrong lies
 * between them, so each phase has its share. The log itself says where a phase begins.
 */
import type { LoggedUpgrade } from "./logged-upgrade.ts";
import { type Cut, type LogEntry, seeded, type WriteLog } from "./write-log.ts";

export interface Moment extends Cut {
  readonly name: string;
}

/** The slot is marked bad, it is armed, GRUB clears the trial, and it is marked good. */
const ENV_WRITES = ["marking bad", "arming", "GRUB's write", "marking good"] as const;

/** Name, number of cuts, and what it begins with: a step that the database records as running, or a write of the environment. */
const PHASES = [
  ["upload", 4, undefined],
  ["writing the slot", 6, "stage:write"],
  ["reading it back", 5, "stage:verify"],
  ["snapshot and arming", 6, "upgrade:snapshot"],
  ["shutdown", 4, "upgrade:reboot"],
  ["boot and gate A", 4, "GRUB's write"],
  ["re-render", 8, "render:check"],
  ["gate B", 4, "upgrade:gate-b"],
  ["marking good and tidying", 7, "upgrade:good"],
] as const;

/** Sixty, in the order of the log: those of the phases, and three at each write of the boot environment. */
export function chooseMoments({ beganAt }: LoggedUpgrade, { entries }: WriteLog, seed: number): readonly Moment[] {
  const random = seeded(seed);
  const writes = entries.flatMap((entry, at) => (at >= beganAt && entry.data.length > 0 ? [{ entry, at }] : []));
  const ofEnv = writes.filter(({ entry }) => isEnvWrite(entry)).map(({ at }) => at);
  if (ofEnv.length !== ENV_WRITES.length) throw new Error(`the boot environment was written ${ofEnv.length} times`);

  const starts = PHASES.map(([name, , first]) => {
    if (first === undefined) return beganAt;
    const at =
      first === "GRUB's write"
        ? ofEnv[ENV_WRITES.indexOf(first)]
        : writes.find(({ entry }) => begins(entry, first))?.at;
    if (at === undefined) throw new Error(`the log does not show where "${name}" begins`);
    return at;
  });
  // Right behind a write, so that one at least is not flushed; one in each equal part of the phase.
  const spread = PHASES.flatMap(([name, count], phase) => {
    const own = writes.filter(({ at }) => at >= (starts[phase] ?? 0) && at < (starts[phase + 1] ?? entries.length));
    return Array.from({ length: count }, (_, part) => {
      const write = own[Math.floor(((part + random()) / count) * own.length)];
      if (write === undefined) throw new Error(`nothing was written in "${name}"`);
      return { name, at: write.at + 1 };
    });
  });
  const beside = ofEnv.flatMap((at, which) => [
    { name: `before ${ENV_WRITES[which]}`, at },
    { name: `within ${ENV_WRITES[which]}`, at: at + 1 },
    { name: `after ${ENV_WRITES[which]}`, at: entries.findIndex(({ isFlush }, later) => later > at && isFlush) + 1 },
  ]);
  return [...spread, ...beside]
    .toSorted((a, b) => a.at - b.at)
    .map(({ name, at }) => ({ name: `${name}, entry ${at}`, at, seed: Math.floor(random() * 2 ** 31) }));
}

const bytesOf = ({ data }: LogEntry): Buffer => Buffer.from(data.buffer, data.byteOffset, data.length);

/** A slot's `slot.env` has the same first line, and another second one. */
const isEnvWrite = (entry: LogEntry): boolean => bytesOf(entry).includes("# GRUB Environment Block\nid=");

/** The step's row, in a page of the database's log. */
function begins(entry: LogEntry, step: string): boolean {
  const [bytes, row] = [bytesOf(entry), `{"step":{"id":"${step}"`];
  return bytes.includes(row) && new RegExp(`\\${row},"title":"[^"]*","state":"running"`).test(bytes.toString("latin1"));
}
