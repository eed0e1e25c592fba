/** Entry point of `corium hardware`, which corium-hardware.service runs to print the hardware report as JSON. */
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { realSystemInformation } from "../../lib/host/system-information.ts";
import { collectHardwareReport } from "./collect.ts";

export const hardwareCommand: CliCommandHandler = async (argv, io) => {
  if (argv.length > 0) {
    io.err("corium: usage: corium hardware\n");
    return 2;
  }
  io.out(`${JSON.stringify(await collectHardwareReport(createRealHost(), realSystemInformation))}\n`);
  return 0;
};
