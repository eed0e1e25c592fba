import type { BootSlot } from "./bootenv.ts";

/**
 * Returns the symlink through which RAUC's configuration finds a slot's partition. The link is created when an upgrade
 * is staged.
 */
export const raucSlotLinkPath = (kind: "root" | "boot", slot: BootSlot): string =>
  `/run/corium/slots/${kind}-${slot.toLowerCase()}`;
