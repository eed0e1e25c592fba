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

/** A container with more than one port calls the others `host1`, `host2` and so on. */
export const isContainerNicName = (name: string): boolean => /^host\d$/.test(name);

/** These are the placeholder values that vendors leave in DMI fields, and the runtime's own for a CPU. */
const PLACEHOLDER = /^(|-|n\/a|none|unknown|default string|not specified|to be filled by o\.e\.m\.)$/i;

/** Returns the trimmed text, or undefined if it is only a placeholder. */
export const dropPlaceholder = (text = ""): string | undefined =>
  PLACEHOLDER.test(text.trim()) ? undefined : text.trim();

export type DmiProduct = Readonly<Record<"manufacturer" | "model" | "version" | "serial", string>>;

/** The functions of the systeminformation package that Corium calls, with the fields that it reads. */
export interface SystemInformation {
  system(): Promise<DmiProduct>;
  baseboard(): Promise<DmiProduct>;
  bios(): Promise<{ readonly vendor: string; readonly version: string }>;
  cpu(): Promise<{ readonly brand: string; readonly physicalCores: number; readonly cores: number }>;
  mem(): Promise<{ readonly total: number }>;
}
