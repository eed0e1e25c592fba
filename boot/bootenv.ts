/**
 * The boot environment is the file `/corium/env` on the ESP. Both GRUB and `corium bootstate` read and write it. It is
 * exactly 1024 bytes in grubenv format. Every variable has a fixed width and lies in the first 512 bytes, and the
 * second 512 bytes never change. A write that is torn between the two sectors therefore leaves the old or the new
 * environment, never a mixture. GRUB's `save_env` keeps this layout, because it replaces a value in place if its length
 * is unchanged.
 */
import { fail } from "../lib/core/app-error.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { ok } from "../lib/core/result.ts";
import type { Result } from "../lib/core/result.ts";

export const BOOT_ENV_BYTES = 1024;

/** The path of the boot environment file, relative to the root of the ESP. */
export const BOOT_ENV_PATH = "corium/env";

/**
 * Generations start this high so that they never have leading zeros. GRUB's `-gt` and a plain string comparison then
 * agree.
 */
export const FIRST_BOOT_ENV_GENERATION = 100_000_001;
const LAST_BOOT_ENV_GENERATION = 999_999_999;

export type BootSlot = "A" | "B";

/**
 * The state of an A/B slot. A `void` slot is empty: no OS image has been installed in it yet. All values have four
 * letters because the field has a fixed width.
 */
export type BootSlotState = "good" | "fail" | "void";

export interface BootEnv {
  /** The installation id, as 32 lower-case hex digits. The node must not boot from a disk of another installation. */
  readonly id: string;
  /** Corium increments this counter on every write. If two ESPs differ, the one with the higher generation wins. */
  readonly generation: number;
  /** The slot that boots unless a trial boot is armed. */
  readonly good: BootSlot;
  /** The slot to boot once as a trial. GRUB clears this field before it boots the slot. */
  readonly try?: BootSlot;
  /**
   * The slot whose trial boot GRUB has started. If this is still set after the other slot has booted, the trial failed.
   */
  readonly tried?: BootSlot;
  readonly state: Readonly<Record<BootSlot, BootSlotState>>;
}

const SIGNATURE = "# GRUB Environment Block\n";
const FIELDS = ["id", "gen", "good", "try", "tried", "stA", "stB"] as const;
const SECTOR_BYTES = BOOT_ENV_BYTES / 2;

export const otherSlot = (slot: BootSlot): BootSlot => (slot === "A" ? "B" : "A");

/** Returns the boot environment of a fresh installation: slot A is good and slot B is empty. */
export const createInitialBootEnv = (installation: string): BootEnv => ({
  id: installation,
  generation: FIRST_BOOT_ENV_GENERATION,
  good: "A",
  state: { A: "good", B: "void" },
});

export function encodeBootEnv(env: BootEnv): Uint8Array {
  if (!/^[0-9a-f]{32}$/.test(env.id)) throw new Error(`invalid installation id: ${env.id}`);
  if (env.generation < FIRST_BOOT_ENV_GENERATION || env.generation > LAST_BOOT_ENV_GENERATION) {
    throw new Error(`generation out of range: ${env.generation}`);
  }
  const values = {
    id: env.id,
    gen: String(env.generation),
    good: env.good,
    try: env.try ?? "-",
    tried: env.tried ?? "-",
    stA: env.state.A,
    stB: env.state.B,
  };
  const text = SIGNATURE + FIELDS.map((field) => `${field}=${values[field]}\n`).join("");
  return new TextEncoder().encode(text.padEnd(BOOT_ENV_BYTES, "#"));
}

export function decodeBootEnv(bytes: Uint8Array): Result<BootEnv, AppError> {
  const invalid = (reason: string) =>
    fail("boot-environment", `the GRUB environment block is unusable: ${reason}`, {
      hint: "the node still boots its last good slot; to repair it, renew the system from the boot media (docs/guides/renew-the-os.md)",
    });
  if (bytes.length !== BOOT_ENV_BYTES) return invalid(`the file is ${bytes.length} bytes, expected ${BOOT_ENV_BYTES}`);
  const text = new TextDecoder("latin1").decode(bytes);
  if (!text.startsWith(SIGNATURE)) return invalid("the GRUB signature is missing");
  if (!/^#+$/.test(text.slice(SECTOR_BYTES))) return invalid("the second sector contains variables instead of padding");
  const values = new Map<string, string>();
  for (const line of text.slice(SIGNATURE.length).split("\n")) {
    const [name, value] = line.split("=", 2);
    if (name !== undefined && value !== undefined) values.set(name, value);
  }
  const id = values.get("id") ?? "";
  const generation = Number(values.get("gen"));
  if (!/^[0-9a-f]{32}$/.test(id)) return invalid("the installation id is missing or invalid");
  if (
    !Number.isInteger(generation) ||
    generation < FIRST_BOOT_ENV_GENERATION ||
    generation > LAST_BOOT_ENV_GENERATION
  ) {
    return invalid("the generation number is missing or invalid");
  }
  const slot = (name: string): BootSlot | undefined => {
    const value = values.get(name);
    return value === "A" || value === "B" ? value : undefined;
  };
  const state = (name: string): BootSlotState | undefined => {
    const value = values.get(name);
    return value === "good" || value === "fail" || value === "void" ? value : undefined;
  };
  const [good, trial, tried, stateA, stateB] = [slot("good"), slot("try"), slot("tried"), state("stA"), state("stB")];
  if (good === undefined) return invalid("the default slot is missing or invalid");
  if (stateA === undefined || stateB === undefined) return invalid("the state of a slot is missing or invalid");
  return ok({
    id,
    generation,
    good,
    ...(trial !== undefined && { try: trial }),
    ...(tried !== undefined && { tried }),
    state: { A: stateA, B: stateB },
  });
}

/**
 * Returns the environment that GRUB chooses among several ESPs: the highest generation, and on a tie the one with no
 * trial boot armed.
 */
export function findNewestBootEnv(envs: readonly BootEnv[]): BootEnv | undefined {
  const isBetter = (a: BootEnv, b: BootEnv): boolean =>
    a.generation > b.generation || (a.generation === b.generation && a.try === undefined && b.try !== undefined);
  return envs.reduce<BootEnv | undefined>(
    (best, each) => (best === undefined || isBetter(each, best) ? each : best),
    undefined,
  );
}

export const encodeInstallationIdEnv = (installation: string): string =>
  `${SIGNATURE}id=${installation}\n`.padEnd(BOOT_ENV_BYTES, "#");

/** The contents of `slot.env`, which GRUB reads from the directory that holds a slot's kernel and initrd. */
export interface SlotEnv {
  readonly version: string;
  /** The dm-verity root hash, as 64 hex digits. */
  readonly rootHash: string;
  /** The offset of the hash tree in the root image, which equals the size of the squashfs before it. */
  readonly hashOffsetBytes: number;
  /** The kernel arguments that are carried over to the installed system, on one line: `console=ttyS0,115200 ip=…`. */
  readonly args: string;
}

/** Encodes `slot.env` in grubenv format. GRUB never writes this file, so its length is not fixed. */
export function encodeSlotEnv(slot: SlotEnv): Uint8Array {
  // grub_envblk_set escapes only the backslash and the newline.
  const args = slot.args.replaceAll("\n", " ").replaceAll("\\", "\\\\");
  const text =
    SIGNATURE +
    `version=${slot.version}\nroothash=${slot.rootHash}\nhashoffset=${slot.hashOffsetBytes}\nargs=${args}\n`;
  const size = Math.ceil(text.length / BOOT_ENV_BYTES) * BOOT_ENV_BYTES;
  return new TextEncoder().encode(text.padEnd(size, "#"));
}

/** Parses `slot.env`. Returns undefined if the text is not in the format that `encodeSlotEnv` writes. */
export function decodeSlotEnv(text: string): SlotEnv | undefined {
  const fields = /^version=(.+)\nroothash=([0-9a-f]{64})\nhashoffset=(\d+)\nargs=(.*)\n/.exec(
    text.startsWith(SIGNATURE) ? text.slice(SIGNATURE.length) : "",
  );
  if (fields === null) return undefined;
  const [, version = "", rootHash = "", offset, args = ""] = fields;
  return { version, rootHash, hashOffsetBytes: Number(offset), args: args.replaceAll("\\\\", "\\") };
}
