/** Writes the verified bundle to the inactive slot, which is marked bad before the first byte. */
import type { BootSlot } from "../../boot/bootenv.ts";
import { runBootStateRequest } from "../../boot/run-bootstate.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import { releaseTemporaryMount, withTemporaryMount } from "../../disks/with-mount.ts";
import { BUNDLE_IMAGE_FILES } from "../../lib/bundle/model.ts";
import { installUpgradeBundle, type VerifiedBundle } from "../../lib/bundle/rauc.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { INCOMING_BUNDLE_PATH } from "./inbox.ts";
import type { UpgradeDependencies } from "./model.ts";
import { createSlotSymlinks, type SlotDevices } from "./slots.ts";

type Outcome = Promise<Result<unknown, AppError>>;

const MAPPING_NAME = "corium-bundle";
const MAPPING_PATH = `/dev/mapper/${MAPPING_NAME}`;

export async function writeBundleToSlot(
  ports: UpgradeDependencies,
  bundle: VerifiedBundle,
  slots: Record<BootSlot, SlotDevices>,
  slot: BootSlot,
): Outcome {
  const released = await releaseTemporaryMount(ports.host, slots[slot].boot.path);
  const linked = released.ok ? await createSlotSymlinks(ports, slots) : released;
  const installed = linked.ok ? await installUpgradeBundle(ports.host, INCOMING_BUNDLE_PATH) : linked;
  return installed.ok || installed.error.code !== "rauc-too-old"
    ? installed
    : writeWithoutRauc(ports, bundle, slots[slot], slot);
}

/** Takes the same steps as RAUC. The kernel checks every block against the signed hash while it is read. */
async function writeWithoutRauc(
  { host, boot }: UpgradeDependencies,
  { tree, verityOptions }: VerifiedBundle,
  devices: SlotDevices,
  slot: BootSlot,
): Outcome {
  const copy = (directory: string, kind: keyof SlotDevices): Outcome => {
    const files = [`if=${directory}/${BUNDLE_IMAGE_FILES[kind]}`, `of=${devices[kind].path}`];
    const argv = ["dd", ...files, "bs=4M", "conv=notrunc,fsync", "status=none"];
    return runOrFail(host, argv, { timeoutMs: 60 * ONE_MINUTE_MS });
  };
  // A daemon that was killed may have left the mapping open.
  const close = async (): Promise<void> => {
    await releaseTemporaryMount(host, MAPPING_PATH);
    await host.exec({ argv: ["veritysetup", "close", MAPPING_NAME] });
  };
  await close();
  const operands = [INCOMING_BUNDLE_PATH, MAPPING_NAME, INCOMING_BUNDLE_PATH, tree.rootHash];
  const opened = await runOrFail(host, ["veritysetup", "open", ...verityOptions, ...operands]);
  if (!opened.ok) return opened;
  const written = await withTemporaryMount(host, MAPPING_PATH, "squashfs", "ro", async (directory) => {
    const marked = await runBootStateRequest(host, boot, { kind: "set-state", slot, verdict: "bad" });
    const hasRoot = marked.ok ? await copy(directory, "root") : marked;
    return hasRoot.ok ? copy(directory, "boot") : hasRoot;
  });
  await close();
  return written;
}
