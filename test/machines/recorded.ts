/**
 * Replays the recorded tool output of a machine. `readInventory` and its parsers process it as they would on the real
 * machine, so the planner is tested directly against the capture.
 */
import { readDiskInventory } from "../../disks/read-inventory.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { ExecRequest, ExecResult } from "../../lib/core/ports.ts";
import type { FakeHost } from "../support/fake-host.ts";
import { fakeHost } from "../support/fake-host.ts";

/** The recorded output of a program as lines, with its exit status if that is not 0. */
export interface RecordedCommandOutput {
  readonly exitCode?: number;
  /** The signal that killed the program. */
  readonly signal?: string;
  readonly lines?: readonly string[];
}

export interface RecordedMachine {
  /** A description of what is unusual about the machine. */
  readonly about: string;
  /** The source of each part of the recording: the system it was captured on, or that it was written by hand. */
  readonly origin: string;
  readonly boot?: BootFacts;
  /** The output of `lsblk --json -b -O`, reduced to the relevant columns. */
  readonly lsblk: { readonly blockdevices: readonly unknown[] };
  /** The signatures that `wipefs -J DEVICE` lists. An unlisted device has none. */
  readonly wipefs?: Readonly<Record<string, readonly unknown[]>>;
  /** The output of `blkid -p -o export DEVICE`. For an unlisted device, blkid finds nothing (exit status 2). */
  readonly blkid?: Readonly<Record<string, RecordedCommandOutput>>;
  /** The output of `udevadm info --query=property --name=DEVICE`. */
  readonly udev?: Readonly<Record<string, readonly string[]>>;
  /** The output of `mdadm --examine --export DEVICE`. An unlisted device has no superblock (exit status 1). */
  readonly examineExport?: Readonly<Record<string, RecordedCommandOutput>>;
  /** The output of `mdadm --examine DEVICE`. It is empty for an array member that is not listed. */
  readonly examine?: Readonly<Record<string, RecordedCommandOutput>>;
  /** The output of `blkid -p -O START -o export DEVICE`, which shows the contents of an array that is not running. */
  readonly inside?: Readonly<Record<string, RecordedCommandOutput>>;
  /** The entries of /sys/class/block/NAME/holders, keyed by kernel name. */
  readonly holders?: Readonly<Record<string, readonly string[]>>;
  /** The name and UUID in /sys/class/block/NAME/dm, keyed by kernel name. */
  readonly mappings?: Readonly<Record<string, { readonly name: string; readonly uuid: string }>>;
  /** The processes that have a device open, as /proc shows them. */
  readonly openers?: readonly { readonly pid: number; readonly program: string; readonly device: string }[];
  /** The error that wipefs prints for each device that it cannot read. */
  readonly unreadable?: Readonly<Record<string, string>>;
}

type PartialExecResult = Partial<ExecResult>;

const toExecResult = (found: RecordedCommandOutput | undefined, absentExitCode: number): PartialExecResult =>
  found === undefined
    ? { exitCode: absentExitCode }
    : found.signal !== undefined
      ? { exitCode: null, signal: found.signal }
      : { exitCode: found.exitCode ?? 0, stdout: (found.lines ?? []).map((line) => `${line}\n`).join("") };

/** Reads a recorded machine's disk inventory with the same code that a node uses. */
export async function replayInventory(recorded: RecordedMachine): Promise<DiskInventory> {
  const read = await readDiskInventory(createReplayHost(recorded), recorded.boot ?? { mode: "disk" });
  if (!read.ok) throw new Error(`${recorded.about}: ${read.error.message}`);
  return read.value;
}

/** Creates a fake host whose programs return the machine's recorded output. */
export function createReplayHost(recorded: RecordedMachine): FakeHost {
  const device = ({ argv }: ExecRequest): string => (argv.at(-1) ?? "").replace(/^--name=/, "");
  const host = fakeHost({
    programs: {
      lsblk: () => JSON.stringify(recorded.lsblk),
      udevadm: (request) => {
        if (request.argv[1] === "settle") return "";
        const lines = recorded.udev?.[device(request)];
        return toExecResult(lines === undefined ? undefined : { lines }, 1);
      },
      wipefs: (request) => {
        const errorMessage = recorded.unreadable?.[device(request)];
        if (errorMessage !== undefined) return { exitCode: 1, stderr: `${errorMessage}\n` };
        return JSON.stringify({ signatures: recorded.wipefs?.[device(request)] ?? [] });
      },
      blkid: (request) =>
        toExecResult((request.argv.includes("-O") ? recorded.inside : recorded.blkid)?.[device(request)], 2),
      mdadm: (request) =>
        toExecResult(
          (request.argv.includes("--export") ? recorded.examineExport : recorded.examine)?.[device(request)],
          recorded.examineExport?.[device(request)] === undefined ? 1 : 0,
        ),
    },
  });
  for (const [name, holders] of Object.entries(recorded.holders ?? {})) {
    host.put(`/sys/class/block/${name}/holders`, "", { kind: "directory" });
    for (const holder of holders) host.put(`/sys/class/block/${name}/holders/${holder}`, "");
  }
  for (const [kernelName, { name, uuid }] of Object.entries(recorded.mappings ?? {})) {
    host.put(`/sys/class/block/${kernelName}/dm/name`, `${name}\n`);
    host.put(`/sys/class/block/${kernelName}/dm/uuid`, `${uuid}\n`);
  }
  for (const [index, { pid, program, device: target }] of (recorded.openers ?? []).entries()) {
    host.put(`/proc/${pid}/comm`, `${program}\n`);
    host.put(`/proc/${pid}/fd/${index + 3}`, "", { kind: "symlink", target });
  }
  const medium = recorded.boot?.medium?.device;
  if (medium !== undefined) host.put(medium, "", { kind: "block" });
  return host;
}
