/**
 * Gives read-only access to the encrypted state partition of a node that is not running. It also works on one member of
 * a mirror without starting the array, because the md superblock is at the end of the partition.
 */
import { checkExitStatus } from "../../disks/tool.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { luksCloseArgv, luksOpenWithTpmArgv } from "../../luks/argv.ts";
import { readSystemVolumeHeader, runLuksTool } from "../../luks/system/header.ts";
import type { InstalledNodeRecord } from "./model.ts";

type NodeRecordResult = Promise<Result<InstalledNodeRecord, AppError>>;

const LUKS_MAGIC = Buffer.from("LUKS\xba\xbe", "latin1");
/** The installer may have `corium-state` open for another disk, so this mapping has its own name. */
const MAPPING = "corium-renew-state";

/** Reads the signature directly, because blkid reports a member of a mirror only as that. */
export async function isEncryptedPartition(host: Host, device: string): Promise<boolean> {
  const start = await host.large.readAt(device, 0, LUKS_MAGIC.length);
  return start.ok && LUKS_MAGIC.equals(start.value);
}

/** Calls `read` with the unlocked device. If the TPM refuses, the record has only the name from the LUKS header. */
export async function readEncryptedState(
  host: Host,
  device: string,
  read: (unlocked: string) => NodeRecordResult,
): NodeRecordResult {
  // An attempt that crashed may have left the mapping open.
  await host.exec({ argv: luksCloseArgv(MAPPING) });
  // cryptsetup repairs a damaged copy of the header even with --readonly, so it gets a device that cannot be written.
  const attached = await host.exec({ argv: ["losetup", "--find", "--show", "--read-only", device] });
  const status = checkExitStatus(attached);
  if (!status.ok) return status;
  const loop = attached.stdout.trim();
  const header = await readSystemVolumeHeader(host, loop);
  const argv = luksOpenWithTpmArgv(loop, MAPPING, ["--readonly"]);
  const opened = await runLuksTool(host, "the TPM did not unlock the state partition", { argv, stdin: "" });
  // The kernel keeps the loop device until the mapping is closed.
  await host.exec({ argv: ["losetup", "--detach", loop] });
  if (!opened.ok) {
    const name = header.ok ? header.value.unlockRecord?.hostname : undefined;
    return ok({ name: name ?? "corium", encryption: "locked" });
  }
  const node = await read(`/dev/mapper/${MAPPING}`);
  const closed = await runLuksTool(host, "failed to close the state partition", { argv: luksCloseArgv(MAPPING) });
  if (!node.ok) return node;
  return closed.ok ? ok({ ...node.value, encryption: "unlocked" }) : closed;
}
