import { RENDER_STEPS } from "../../apply/rerender/model.ts";

/** The steps of an operation `upgrade`: those up to the restart are taken by the release that runs, the rest by the one on trial. */
export const STEPS = {
  backup: { id: "upgrade:backup", title: "make a backup, the way back over a minor version of k0s" },
  snapshot: { id: "upgrade:snapshot", title: "keep what the other release may change" },
  arm: { id: "upgrade:arm", title: "have the other slot boot once" },
  reboot: { id: "upgrade:reboot", title: "restart" },
  gateA: { id: "upgrade:gate-a", title: "gate A: API, network and disks are as before" },
  gateB: { id: "upgrade:gate-b", title: "gate B: k0s, Node and pods are as before" },
  good: { id: "upgrade:good", title: "mark the slot good" },
} as const;

const { snapshot, arm, reboot, gateA, gateB, good } = STEPS;

/** Without the backup, which few upgrades begin with. */
export const ALL_STEPS = [snapshot, arm, reboot, gateA, ...RENDER_STEPS, gateB, good];
