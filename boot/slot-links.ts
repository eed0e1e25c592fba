import type { Slot } from "./bootenv.ts";

/**
 * Returns the symlink through which RAUC's configuration finds a slot's partition. The link is created when an upgrade
 * is staged.
 */
export const raucSlotLinkPath = (kind: "root" | "boot", slot: Slot): string =>
  `/run/corium/slots/${kind}-${slot.toLowerCase()}`;
