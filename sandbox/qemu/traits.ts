/** Ready-made values for `VmTraits`, and the traits that all VMs of a test file have. */
import type { LateCarrier, VmTraits } from "./options.ts";

export const DEAD_BATTERY_CLOCK = "2010-01-01T00:00:00";

/** This time is less than 15 years ahead, so systemd accepts it at boot. */
export const FUTURE_CLOCK = `${new Date().getUTCFullYear() + 9}-01-01T00:00:00`;

/** Corium's console has started, or the initramfs of a network boot asks for DHCP. */
const READY_FOR_NETWORK_PATTERN = /^address: |corium: configuring the network/m;

/** Returns a carrier that comes this long after Corium is ready to use it. */
export const carrierLateBy = (seconds: number): LateCarrier => ({ seconds, after: READY_FOR_NETWORK_PATTERN });

export const ORDINARY_MINI_PC: VmTraits = {
  lateCarrier: carrierLateBy(5),
  clock: DEAD_BATTERY_CLOCK,
  hasNtpPool: true,
};

let defaultTraits: VmTraits = {};

/** Gives these traits to every VM that this process starts from now on. A VM's own options take precedence. */
export function setDefaultVmTraits(traits: VmTraits): void {
  defaultTraits = traits;
}

export const getDefaultVmTraits = (): VmTraits => defaultTraits;
