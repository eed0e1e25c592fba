import type { Clock } from "../core/ports.ts";
import type { Hardware } from "../core/hardware.ts";

/**
 * Creates a function that reads the hardware details once and caches them. systeminformation is loaded on first use,
 * because that takes 40 ms.
 */
export function createHardwareReader(clock: Pick<Clock, "monotonicMs">): () => Promise<Hardware | undefined> {
  let cached: Promise<Hardware> | undefined;
  const createdMs = clock.monotonicMs();
  return async () => {
    // Reading the details starts two dozen programs, so wait until the machine has finished booting.
    if (cached === undefined && clock.monotonicMs() - createdMs < HARDWARE_READ_DELAY_MS) return undefined;
    return (cached ??= readHardware());
  };
}

const HARDWARE_READ_DELAY_MS = 60_000;

async function readHardware(): Promise<Hardware> {
  const { system, cpu, mem } = await import("systeminformation");
  const [machine, processor, memory] = await Promise.all([system(), cpu(), mem()]);
  const known = (text: string): string | undefined => {
    const trimmed = text.trim();
    // Drop the placeholder values that vendors leave in these fields, and the library's own.
    return /^(|-|n\/a|none|default string|not specified|to be filled by o\.e\.m\.)$/i.test(trimmed)
      ? undefined
      : trimmed;
  };
  const parts = {
    manufacturer: known(machine.manufacturer),
    model: known(machine.model),
    serial: known(machine.serial),
    cpu: known(`${processor.manufacturer} ${processor.brand}`),
    cores: processor.cores > 0 ? processor.cores : undefined,
    memoryBytes: memory.total > 0 ? memory.total : undefined,
  };
  return Object.fromEntries(Object.entries(parts).filter(([, value]) => value !== undefined));
}
