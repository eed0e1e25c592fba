import type { Slot } from "./bootenv.ts";

/** Where RAUC's configuration looks for a partition of a slot. The link is made when an upgrade is staged. */
export const slotLink = (kind: "root" | "boot", slot: Slot): string =>
  `/run/corium/slots/${kind}-${slot.toLowerCase()}`;
