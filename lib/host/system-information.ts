/**
 * Wraps the systeminformation package. It runs shell commands without a time limit, so only `corium hardware` may
 * import this file. The package's other functions need programs that the image lacks, or a socket.
 */
import { baseboard } from "systeminformation/linux/baseboard";
import { bios } from "systeminformation/linux/bios";
import { cpu } from "systeminformation/linux/cpu";
import { mem } from "systeminformation/linux/mem";
import { system } from "systeminformation/linux/system";
import type { SystemInformation } from "../core/hardware.ts";

export const realSystemInformation: SystemInformation = { system, baseboard, bios, cpu, mem };
