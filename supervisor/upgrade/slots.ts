/** Inspects the two A/B slots of the running system: the booted release, the default slot and the slots' devices. */
import { type BootEnv, decodeSlotEnv, encodeSlotEnv, type BootSlot, type SlotEnv } from "../../boot/bootenv.ts";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { runBootStateRequest } from "../../boot/run-bootstate.ts";
import { raucSlotLinkPath } from "../../boot/slot-links.ts";
import {
  type InstalledRelease,
  imageReleaseSchema,
  type ReleaseMetadata,
  RELEASE_METADATA_FILE,
} from "../../lib/bundle/model.ts";
import type { LsblkDevice } from "../../disks/model.ts";
import { readBlockDeviceTree } from "../../disks/read-inventory.ts";
import { withTemporaryMount } from "../../disks/with-mount.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { UpgradeDependencies } from "./model.ts";
import type { ReleaseInSlot } from "./records.ts";

type BootPorts = Pick<UpgradeDependencies, "host" | "boot">;

export async function readBootedRelease({ host, boot }: BootPorts): Promise<Result<ReleaseInSlot, AppError>> {
  const { slot, rootHash } = boot;
  if (boot.mode !== "disk" || slot === undefined || rootHash === undefined) {
    return fail("not-installed", "a live system has no slots and cannot be upgraded", {
      hint: "boot from media with the newer release",
    });
  }
  const text = await host.files.readText(RELEASE_METADATA_FILE);
  if (!text.ok) return text;
  const release = imageReleaseSchema.safeParse(parseJson(text.value)).data;
  if (release === undefined)
    return fail("no-release", `${RELEASE_METADATA_FILE} does not contain valid release metadata`);
  return ok({ slot, release: { ...release, digest: rootHash } });
}

export async function readBootEnv({ host, boot }: BootPorts): Promise<Result<BootEnv, AppError>> {
  const output = await runBootStateRequest(host, boot, { kind: "show" });
  return output.ok ? ok(JSON.parse(output.value) as BootEnv) : output;
}

export type SlotDevices = Readonly<Record<"root" | "boot", Pick<LsblkDevice, "path" | "sizeBytes">>>;

/** The initramfs gives the running root device this name. */
const RUNNING_ROOT = "/dev/mapper/corium-root";

const carriesRoot = (node: LsblkDevice): boolean => node.path === RUNNING_ROOT || node.children.some(carriesRoot);

/**
 * Finds the slots' devices by starting from the running root rather than by UUID, because a clone of this disk in the
 * same machine has the same UUIDs. On a mirrored system the devices are RAID arrays.
 */
export async function findSlotDevices({
  host,
  boot,
}: BootPorts): Promise<Result<Record<BootSlot, SlotDevices>, AppError>> {
  const tree = await readBlockDeviceTree(host);
  if (!tree.ok) return tree;
  const partitions = tree.value.filter(carriesRoot).flatMap(({ children }) => children);
  const [bootA, bootB, rootA, rootB] = SYSTEM_PARTITIONS.filter(({ role }) => /^(boot|root)/.test(role)).map(
    ({ number, name }) => {
      const found = partitions.filter((each) => each.partitionNumber === number && each.partLabel === name);
      return (boot.isMirrored === true ? found.flatMap(({ children }) => children) : found)[0];
    },
  );
  if (bootA === undefined || bootB === undefined || rootA === undefined || rootB === undefined) {
    return fail("no-slot", "some partitions of slots A and B were not found on the system disk", {
      hint: "run `cctl disk list NODE` to inspect the disks",
    });
  }
  return ok({ A: { root: rootA, boot: bootA }, B: { root: rootB, boot: bootB } });
}

export async function createSlotSymlinks(
  { host }: BootPorts,
  slots: Record<BootSlot, SlotDevices>,
): Promise<Result<void, AppError>> {
  for (const slot of ["A", "B"] as const) {
    for (const kind of ["root", "boot"] as const) {
      const linked = await host.files.symlink(slots[slot][kind].path, raucSlotLinkPath(kind, slot));
      if (!linked.ok) return linked;
    }
  }
  return ok(undefined);
}

/** Writes the slot's slot.env. Call this last, because GRUB cannot boot the slot without this file. */
export function writeSlotEnv(
  ports: BootPorts,
  { boot }: SlotDevices,
  { version, digest, hashOffsetBytes }: Pick<ReleaseMetadata, "version" | "digest" | "hashOffsetBytes">,
  args: string,
): Promise<Result<void, AppError>> {
  const bytes = encodeSlotEnv({ version, rootHash: digest, hashOffsetBytes, args });
  return withTemporaryMount(ports.host, boot.path, "ext4", "rw", (root) =>
    ports.host.files.write(`${root}/slot.env`, bytes, { mode: 0o644 }),
  );
}

/** Reads a slot's slot.env, and fails unless it names this release. The database records only what was written. */
export async function readSlotEnvOfRelease(
  ports: BootPorts,
  slot: BootSlot,
  { version, digest }: InstalledRelease,
): Promise<Result<SlotEnv, AppError>> {
  const slots = await findSlotDevices(ports);
  if (!slots.ok) return slots;
  const env = await withTemporaryMount(ports.host, slots.value[slot].boot.path, "ext4", "ro", (root) =>
    ports.host.files.readText(`${root}/slot.env`),
  );
  const decoded = env.ok ? decodeSlotEnv(env.value) : undefined;
  if (decoded?.rootHash === digest) return ok(decoded);
  return fail("slot-changed", `slot ${slot} no longer holds release ${version}`, {
    hint: "stage that release again with `cctl upgrade NODE FILE`",
    ...(!env.ok && { cause: env.error }),
  });
}
