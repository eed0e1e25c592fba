/** What a node's first boot decides beyond its document. The baseline records it, and every later rendering repeats it. */
import type { RecordedNodeIps } from "./addresses.ts";

export interface FirstBootChoices {
  readonly addresses: RecordedNodeIps;
  /** The name or MAC address of the interface that holds the virtual IP if the document names none. */
  readonly vrrpInterface?: string | undefined;
  /** True if k0s runs without Autopilot. An upgrade can also set it, but an apply never changes it. */
  readonly isAutopilotOff?: boolean | undefined;
}

/** Copies only the choices, because a baseline or a step has other fields whose names would collide. */
export const pickFirstBootChoices = ({
  addresses,
  vrrpInterface,
  isAutopilotOff,
}: FirstBootChoices): FirstBootChoices => ({
  addresses,
  vrrpInterface,
  isAutopilotOff,
});
