import { RERENDER_STEPS } from "../../apply/rerender/model.ts";

/**
 * Defines the steps of the `upgrade` operation. The running release executes those up to the reboot, and the release on
 * trial executes the rest.
 */
export const UPGRADE_STEPS = {
  backup: { id: "upgrade:backup", title: "make a backup, the way back over a minor version of k0s" },
  snapshot: { id: "upgrade:snapshot", title: "keep what the other release may change" },
  arm: { id: "upgrade:arm", title: "have the other slot boot once" },
  reboot: { id: "upgrade:reboot", title: "restart" },
  gateA: { id: "upgrade:gate-a", title: "gate A: API, network and disks are as before" },
  gateB: { id: "upgrade:gate-b", title: "gate B: k0s, Node and pods are as before" },
  good: { id: "upgrade:good", title: "mark the slot good" },
} as const;

const { snapshot, arm, reboot, gateA, gateB, good } = UPGRADE_STEPS;

/** The usual steps of an upgrade. Only a few upgrades start with the additional backup step. */
export const UPGRADE_STEPS_WITHOUT_BACKUP = [snapshot, arm, reboot, gateA, ...RERENDER_STEPS, gateB, good];
