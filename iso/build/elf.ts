/** Tells which architecture a program was compiled for. */
import { closeSync, openSync, readSync } from "node:fs";
import { type Architecture, ARCHITECTURE_NAMES, ARCHITECTURES } from "../../lib/core/architecture.ts";

const MACHINE_OFFSET = 18;

/** Returns undefined for a script, or for a program of an architecture that Corium does not know. */
export function readElfArchitecture(path: string): Architecture | undefined {
  const header = Buffer.alloc(MACHINE_OFFSET + 2);
  const file = openSync(path, "r");
  readSync(file, header);
  closeSync(file);
  if (header.toString("latin1", 0, 4) !== "\x7fELF") return undefined;
  return ARCHITECTURE_NAMES.find((name) => ARCHITECTURES[name].elfMachine === header.readUInt16LE(MACHINE_OFFSET));
}
