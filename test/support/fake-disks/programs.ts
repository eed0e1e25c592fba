/** The programs that work on simulated disks. */
import type { FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { createCopyTools } from "./copy-tools.ts";
import { createFormatTools } from "./format-tools.ts";
import { createMdadm } from "./mdadm.ts";
import { createMountTools } from "./mounts.ts";
import { createProbeTools } from "./probe-tools.ts";
import { createSfdisk } from "./sfdisk.ts";
import { createDmsetup, mapFakeArrays } from "./array-mappings.ts";

export const createDiskPrograms = (machine: SimulatedBlockLayer): Record<string, FakeProgram> => ({
  ...createProbeTools(machine),
  ...createFormatTools(machine),
  ...createMountTools(machine),
  ...createCopyTools(machine),
  sfdisk: createSfdisk(machine),
  mdadm: createMdadm(machine),
  dmsetup: createDmsetup(machine),
  arrays: (_, fake) => mapFakeArrays(machine, fake),
  mkdir: () => "",
  chattr: () => "",
});
