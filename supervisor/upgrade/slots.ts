/** The two slots of the system that runs: what was booted, which one the node keeps to, and their devices. */
import { type BootEnv, encodeSlotEnv, type Slot } from "../../boot/bootenv.ts";
import { PARTITIONS } from "../../boot/layout.ts";
import { bootState } from "../../boot/run-bootstate.ts";
import { slotLink } from "../../boot/slot-links.ts";
import { type Installed, ownReleaseSchema, type Release, RELEASE_FILE } from "../../lib/bundle/model.ts";
import type { BlockNode } from "../../disks/model.ts";
import { readTree } from "../../disks/read-inventory.ts";
import { withMount } from "../../disks/with-mount.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { readCarriedArguments } from "./look.ts";
import type { UpgradePorts } from "./model.ts";
import type { Side } from "./records.ts";

type Booted = Pick<UpgradePorts, "host" | "boot">;

export async function readBooted({ host, boot }: Booted): Promise<Result<Side, AppError>> {
  const { slot, rootHash } = boot;
  if (boot.mode !== "disk" || slot === undefined || rootHash === undefined) {
    return fail("not-installed", "this system runs from a medium, and has no slots", { hint: "boot the newer medium" });
  }
  const text = await host.files.readText(RELEASE_FILE);
  if (!text.ok) return text;
  const own = ownReleaseSchema.safeParse(parseJson(text.value)).data;
  if (own === undefined) return fail("no-release", `${RELEASE_FILE} does not say which release this is`);
  return ok({ slot, release: { ...own, digest: rootHash } });
}

export async function readBootEnv({ host, boot }: Booted): Promise<Result<BootEnv, AppError>> {
  const shown = await bootState(host, boot, { kind: "show" });
  return shown.ok ? ok(JSON.parse(shown.value) as BootEnv) : shown;
}

export type SlotDevices = Readonly<Record<"root" | "boot", Pick<BlockNode, "path" | "sizeBytes">>>;

/** The name that the initramfs gives it. */
const RUNNING_ROOT = "/dev/mapper/corium-root";

const carriesRoot = (node: BlockNode): boolean => node.path === RUNNING_ROOT || node.children.some(carriesRoot);

/**
 * Found from the root that runs downwards, not by UUID: a copy of this disk in the same machine has the same ones.
 * Of a mirrored system they are the arrays.
 */
export async function findSlots({ host, boot }: Booted): Promise<Result<Record<Slot, SlotDevices>, AppError>> {
  const tree = await readTree(host);
  if (!tree.ok) return tree;
  const partitions = tree.value.filter(carriesRoot).flatMap(({ children }) => children);
  const [bootA, bootB, rootA, rootB] = PARTITIONS.filter(({ role }) => /^(boot|root)/.test(role)).map(
    ({ number, name }) => {
      const found = partitions.filter((each) => each.partitionNumber === number && each.partLabel === name);
      return (boot.isMirrored === true ? found.flatMap(({ children }) => children) : found)[0];
    },
  );
  if (bootA === undefined || bootB === undefined || rootA === undefined || rootB === undefined) {
    return fail("no-slot", "the partitions of the two slots are not all found on the disk that this system runs from", {
      hint: "`cctl disks` shows what is there",
    });
  }
  return ok({ A: { root: rootA, boot: bootA }, B: { root: rootB, boot: bootB } });
}

export async function linkSlots({ host }: Booted, slots: Record<Slot, SlotDevices>): Promise<Result<void, AppError>> {
  for (const slot of ["A", "B"] as const) {
    for (const kind of ["root", "boot"] as const) {
      const linked = await host.files.symlink(slots[slot][kind].path, slotLink(kind, slot));
      if (!linked.ok) return linked;
    }
  }
  return ok(undefined);
}

/** Last of all: without this file GRUB can't load the slot. */
export async function writeSlotEnv(
  ports: Booted,
  { boot }: SlotDevices,
  { version, digest, hashOffsetBytes }: Release,
): Promise<Result<void, AppError>> {
  const args = await readCarriedArguments(ports);
  if (!args.ok) return args;
  const bytes = encodeSlotEnv({ version, rootHash: digest, hashOffsetBytes, args: args.value });
  return withMount(ports.host, boot.path, "ext4", "rw", (root) =>
    ports.host.files.write(`${root}/slot.env`, bytes, { mode: 0o644 }),
  );
}

/** The record says what was written; this asks the slot itself. */
export async function checkSlotHolds(
  ports: Booted,
  slot: Slot,
  { version, digest }: Installed,
): Promise<Result<void, AppError>> {
  const slots = await findSlots(ports);
  if (!slots.ok) return slots;
  const env = await withMount(ports.host, slots.value[slot].boot.path, "ext4", "ro", (root) =>
    ports.host.files.readText(`${root}/slot.env`),
  );
  if (env.ok && env.value.includes(`\nroothash=${digest}\n`)) return ok(undefined);
  return fail("slot-changed", `slot ${slot} does not hold release ${version} any more`, {
    hint: "stage its bundle: `cctl upgrade NODE FILE`",
    ...(!env.ok && { cause: env.error }),
  });
}
