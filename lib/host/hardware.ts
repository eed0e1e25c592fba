import { readFile } from "node:fs/promises";
import { cpus, totalmem } from "node:os";
import type { Hardware } from "../core/hardware.ts";

/** These are the placeholder values that vendors leave in DMI fields, and the runtime's own for a CPU. */
const PLACEHOLDER = /^(|-|n\/a|none|unknown|default string|not specified|to be filled by o\.e\.m\.)$/i;

/**
 * Creates a function that reads the hardware details once and caches them. It starts no programs, so it is cheap enough
 * to call while the machine boots.
 */
export function createHardwareReader(dmiDirectory = "/sys/class/dmi/id"): () => Promise<Hardware> {
  let cached: Promise<Hardware> | undefined;
  return () => (cached ??= readHardware(dmiDirectory));
}

async function readHardware(dmiDirectory: string): Promise<Hardware> {
  const known = (text = ""): string | undefined => (PLACEHOLDER.test(text.trim()) ? undefined : text.trim());
  const readDmi = (name: string): Promise<string | undefined> =>
    readFile(`${dmiDirectory}/${name}`, "utf8").then(known, () => undefined);
  const processors = cpus();
  const parts = {
    manufacturer: await readDmi("sys_vendor"),
    model: await readDmi("product_name"),
    serial: await readDmi("product_serial"),
    cpu: known(processors[0]?.model),
    cores: processors.length > 0 ? processors.length : undefined,
    memoryBytes: totalmem(),
  };
  return Object.fromEntries(Object.entries(parts).filter(([, value]) => value !== undefined));
}
