import { readFile } from "node:fs/promises";
import { cpus, totalmem } from "node:os";
import { dropPlaceholder, type Hardware } from "../core/hardware.ts";

/**
 * Creates a function that reads the hardware details once and caches them. It starts no programs, so it is cheap enough
 * to call while the machine boots.
 */
export function createHardwareReader(dmiDirectory = "/sys/class/dmi/id"): () => Promise<Hardware> {
  let cached: Promise<Hardware> | undefined;
  return () => (cached ??= readHardware(dmiDirectory));
}

async function readHardware(dmiDirectory: string): Promise<Hardware> {
  const readDmi = (name: string): Promise<string | undefined> =>
    readFile(`${dmiDirectory}/${name}`, "utf8").then(dropPlaceholder, () => undefined);
  const processors = cpus();
  const parts = {
    manufacturer: await readDmi("sys_vendor"),
    model: await readDmi("product_name"),
    serial: await readDmi("product_serial"),
    cpu: dropPlaceholder(processors[0]?.model),
    cores: processors.length > 0 ? processors.length : undefined,
    memoryBytes: totalmem(),
  };
  return Object.fromEntries(Object.entries(parts).filter(([, value]) => value !== undefined));
}
