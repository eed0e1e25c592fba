import type { VmOptions } from "../../../sandbox/qemu/options.ts";
import { startVm, type Vm } from "../../../sandbox/qemu/vm.ts";
import { until } from "../../../sandbox/until.ts";
import type { TestLan } from "../../netboot/lan.ts";
import { runHostTool } from "./disk.ts";

/** Waits until cctl serves network boots on the laptop. Firmware tries the network only once, so it must start later. */
export const waitForNetbootServer = ({ laptop }: TestLan): Promise<boolean> =>
  until("cctl's proxyDHCP server", async () => (await runHostTool([...laptop, "ss", "-Huln"])).includes(":4011"), {
    limitMs: 180_000,
    everyMs: 500,
  });

/** Starts a machine on the LAN once cctl serves network boots. Its NVMe disk is blank, unless `path` names an image. */
export async function powerOnBlankMachine(lan: TestLan, options: VmOptions, path?: string): Promise<Vm> {
  await waitForNetbootServer(lan);
  return startVm({
    memoryMiB: 2048,
    disks: [{ serial: "system", bus: "nvme", bootIndex: 1, ...(path === undefined ? { sizeMiB: 8192 } : { path }) }],
    tap: { ...(await lan.addTap()), hasIpxeRom: options.firmware === "bios" },
    // This makes SeaBIOS copy its screen to the serial port.
    extraArgs: ["-machine", "graphics=off"],
    ...options,
  });
}
