/** Determines what Secure Boot verified at this boot. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { Host } from "../../lib/core/ports.ts";
import { isVerifiedBoot } from "../../luks/system/mapping.ts";
import { readTpmFacts } from "../../luks/volumes.ts";

/** The owner's GRUB checks signatures even with Secure Boot off, but then nothing has checked that GRUB. */
export async function readSecureBootStatus(host: Host): Promise<NodeAnswer["secureBoot"]> {
  const { isEfi, isSecureBoot } = await readTpmFacts(host);
  if (!isSecureBoot) return isEfi ? "off" : undefined;
  return (await isVerifiedBoot(host)) ? "owner-keys" : "debian-keys";
}
