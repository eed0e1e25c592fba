/** Defines the messages for a node that holds back k0s because its disk was booted in a different machine. */
import type { AppError } from "../../lib/core/app-error.ts";

/** The system UUIDs of the machine that the disk last ran in and the machine it runs in now. */
export interface MachineChange {
  readonly recorded: string;
  readonly found: string;
}

export const formatMachineChangeHold = ({ recorded, found }: MachineChange): string =>
  `k0s and the overlay are held back: this disk ran on board ${recorded}, and this is ${found}`;

export const MACHINE_CHANGE_HINT =
  "if the node moved here and runs nowhere else: `cctl moved NODE`; if this is a clone: `cctl reset NODE --clone` makes it new; the key b of the console does either";

export const machineChangeError = (change: MachineChange): AppError => ({
  code: "other-board",
  message: formatMachineChangeHold(change),
  hint: MACHINE_CHANGE_HINT,
});

export const NO_MACHINE_CHANGE_ERROR: AppError = {
  code: "same-board",
  message: "this node is not held back for being on another board, so nothing was changed",
  hint: "a clone has the name and the fingerprint of its original: use the address that its console shows",
};
