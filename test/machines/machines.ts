/** Inventories of recorded machines for tests, each named after what is special about it. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { DiskSpec, Document, RaidSpec } from "../../config/document.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { RecordedMachine } from "./recorded.ts";
import { replayInventory } from "./recorded.ts";
import { generate300DiskMachine } from "./three-hundred-disks.ts";

const directory = join(import.meta.dir, "recorded");
const extension = /\.json$/;

const recordings: ReadonlyMap<string, RecordedMachine> = new Map([
  ...readdirSync(directory)
    .filter((file) => extension.test(file))
    .toSorted()
    .map((file) => {
      const text = readFileSync(join(directory, file), "utf8");
      return [file.replace(extension, ""), JSON.parse(text) as RecordedMachine] as const;
    }),
  ["three-hundred-disks", generate300DiskMachine()],
]);

export const recordedMachineNames: readonly string[] = [...recordings.keys()];

const inventories: ReadonlyMap<string, DiskInventory> = new Map(
  await Promise.all([...recordings].map(async ([name, recorded]) => [name, await replayInventory(recorded)] as const)),
);

export function getMachineRecording(name: string): RecordedMachine {
  const recorded = recordings.get(name);
  if (recorded === undefined) throw new Error(`there is no machine ${name}`);
  return recorded;
}

export function getRecordedInventory(name: string): DiskInventory {
  const inventory = inventories.get(name);
  if (inventory === undefined) throw new Error(`there is no machine ${name}`);
  return inventory;
}

export function makeStorageDocument(
  parts: Partial<Pick<Document, "role" | "disks" | "raid" | "luks">>,
): Pick<Document, "role" | "disks" | "raid" | "luks"> {
  return { role: "single", disks: [], raid: [], luks: [], ...parts };
}

export const makeRaid1Spec = (overrides: Partial<RaidSpec> = {}): RaidSpec => ({
  name: "data",
  level: 1,
  devices: [{ serial: "A" }, { serial: "B" }],
  spares: [],
  filesystem: "ext4",
  mountPoint: "/var/lib/k0s",
  wipe: false,
  ...overrides,
});

export const makeDiskSpec = (overrides: Partial<DiskSpec> = {}): DiskSpec => ({
  name: "plain",
  device: { serial: "A" },
  filesystem: "ext4",
  mountPoint: "/srv/plain",
  wipe: false,
  ...overrides,
});

/** Creates a generator of sequential UUIDs, so that the same plan always gets the same ones. */
export function createSequentialUuidGenerator(): () => string {
  let next = 0;
  return () => {
    next += 1;
    return `00000000-0000-4000-8000-${next.toString().padStart(12, "0")}`;
  };
}
