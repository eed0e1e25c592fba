import { RERENDER_STEPS } from "../../apply/rerender/model.ts";

/**
 * Defines the steps of the `upgrade` operation. The running release executes those up to the reboot, and the release on
 * trial executes the rest.
 */
export const UPGRADE_STEPS = {
  backup: { id: "upgrade:backup", title: "create a backup before changing the k0s minor version" },
  copy: { id: "upgrade:copy", title: "copy the running release to the other slot with the new kernel arguments" },
  snapshot: { id: "upgrade:snapshot", title: "snapshot the configuration and the state database" },
  arm: { id: "upgrade:arm", title: "set the other slot to boot once" },
  reboot: { id: "upgrade:reboot", title: "reboot" },
  gateA: { id: "upgrade:gate-a", title: "gate A: check the API, network and disks" },
  gateB: { id: "upgrade:gate-b", title: "gate B: check k0s, the Node and its pods" },
  good: { id: "upgrade:good", title: "mark the slot good" },
} as const;

const { snapshot, arm, reboot, gateA, gateB, good } = UPGRADE_STEPS;

/** The usual steps of an upgrade. Only a few upgrades start with the additional backup or copy step. */
export const UPGRADE_STEPS_WITHOUT_BACKUP = [snapshot, arm, reboot, gateA, ...RERENDER_STEPS, gateB, good];
