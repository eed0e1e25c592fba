/** The machine's hardware details. Use them for display only, because some values may be guesses. */
export interface Hardware {
  readonly manufacturer?: string;
  readonly model?: string;
  readonly serial?: string;
  readonly cpu?: string;
  readonly cores?: number;
  readonly memoryBytes?: number;
}

/**
 * The name that systemd gives a container's interface. It is a veth device, but it takes the place of a physical NIC.
 */
export const CONTAINER_NIC_NAME = "host0";
