/**
 * Chooses the power-loss points in a recorded upgrade. Almost all written bytes are the bundle and the slot, but almost
 * all risk lies between them, so each phase gets a fixed number of points. The phase boundaries are found in the log
 * itself.
 */
import type { LoggedUpgrade } from "./logged-upgrade.ts";
import { type PowerLossPoint, type WriteLogEntry, createSeededFloatGenerator, type WriteLog } from "./write-log.ts";

export interface NamedPowerLossPoint extends PowerLossPoint {
  readonly name: string;
}

/**
 * The four writes of the boot environment: the slot is marked bad, it is armed, GRUB clears the trial, and the slot is
 * marked good.
 */
const ENV_WRITES = ["marking bad", "arming", "GRUB's write", "marking good"] as const;

/**
 * Each phase has a name, a number of power-loss points, and a start: a step that the database records as running, or a
 * write of the boot environment.
 */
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

/** Returns sixty points in log order: those of the phases, and three around each write of the boot environment. */
export function chooseUpgradePowerLossPoints(
  { beganAt }: LoggedUpgrade,
  { entries }: WriteLog,
  seed: number,
): readonly NamedPowerLossPoint[] {
  const random = createSeededFloatGenerator(seed);
  const writes = entries.flatMap((entry, at) => (at >= beganAt && entry.data.length > 0 ? [{ entry, at }] : []));
  const envWrites = writes.filter(({ entry }) => isEnvWrite(entry)).map(({ at }) => at);
  if (envWrites.length !== ENV_WRITES.length)
    throw new Error(`the boot environment was written ${envWrites.length} times`);

  const starts = PHASES.map(([name, , first]) => {
    if (first === undefined) return beganAt;
    const at =
      first === "GRUB's write"
        ? envWrites[ENV_WRITES.indexOf(first)]
        : writes.find(({ entry }) => recordsStepStart(entry, first))?.at;
    if (at === undefined) throw new Error(`the log does not show where "${name}" begins`);
    return at;
  });
  // One point lies in each equal part of a phase, directly after a write, so that at least one write is unflushed.
  const spread = PHASES.flatMap(([name, count], phase) => {
    const phaseWrites = writes.filter(
      ({ at }) => at >= (starts[phase] ?? 0) && at < (starts[phase + 1] ?? entries.length),
    );
    return Array.from({ length: count }, (_, part) => {
      const write = phaseWrites[Math.floor(((part + random()) / count) * phaseWrites.length)];
      if (write === undefined) throw new Error(`nothing was written in "${name}"`);
      return { name, at: write.at + 1 };
    });
  });
  const aroundEnvWrites = envWrites.flatMap((at, which) => [
    { name: `before ${ENV_WRITES[which]}`, at },
    { name: `within ${ENV_WRITES[which]}`, at: at + 1 },
    { name: `after ${ENV_WRITES[which]}`, at: entries.findIndex(({ isFlush }, later) => later > at && isFlush) + 1 },
  ]);
  return [...spread, ...aroundEnvWrites]
    .toSorted((a, b) => a.at - b.at)
    .map(({ name, at }) => ({ name: `${name}, entry ${at}`, at, seed: Math.floor(random() * 2 ** 31) }));
}

const bytesOf = ({ data }: WriteLogEntry): Buffer => Buffer.from(data.buffer, data.byteOffset, data.length);

/** Matches the second line too, because a slot's `slot.env` has the same first line. */
const isEnvWrite = (entry: WriteLogEntry): boolean => bytesOf(entry).includes("# GRUB Environment Block\nid=");

/** Detects the database WAL page that records the step as running. */
function recordsStepStart(entry: WriteLogEntry, step: string): boolean {
  const [bytes, row] = [bytesOf(entry), `{"step":{"id":"${step}"`];
  return bytes.includes(row) && new RegExp(`\\${row},"title":"[^"]*","state":"running"`).test(bytes.toString("latin1"));
}
