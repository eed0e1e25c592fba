/** Chooses the PCRs that the system volumes are bound to. */
import type { Host } from "../../lib/core/ports.ts";
import { INITRAMFS_ONLY_PCRS, NO_PCRS, SECURE_BOOT_PCRS } from "../argv.ts";
import { readTpmFacts } from "../volumes.ts";
import { isVerifiedBoot } from "./mapping.ts";

/** Returns the PCRs for a system that has booted from its own disk, and will boot in the same way again. */
export const chooseSystemPcrs = async (host: Pick<Host, "files">): Promise<string> =>
  (await isVerifiedBoot(host)) ? INITRAMFS_ONLY_PCRS : SECURE_BOOT_PCRS;

/**
 * Without Secure Boot, the installer cannot know the installed system's PCR 7: shim extends it, and iPXE boots without
 * shim. PCR 7 then protects nothing either, which the owner has acknowledged, so the key is bound to the TPM alone.
 */
export async function chooseInstallerPcrs(host: Host): Promise<string> {
  const [pcrs, { isSecureBoot, isAcknowledged }] = [await chooseSystemPcrs(host), await readTpmFacts(host)];
  return pcrs === SECURE_BOOT_PCRS && !isSecureBoot && isAcknowledged ? NO_PCRS : pcrs;
}
