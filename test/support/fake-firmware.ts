/** A fake efibootmgr with the boot variables of a UEFI machine that prefers network boot. */
import type { FakeHost } from "./fake-host.ts";

export interface FakeFirmware {
  /** The text after the number of each entry, as efibootmgr prints it. */
  readonly entries: Map<string, string>;
  order: string[];
  /** `full` refuses new entries. `forgetful` and `fixed-order` report success but drop the entry or the order. */
  fault?: "full" | "forgetful" | "fixed-order";
  /** Returns the partition UUID of each entry in the boot order, or its label if it has no partition. */
  readonly listTargets: () => readonly string[];
}

export const formatFakeBootEntry = (label: string, partUuid: string): string =>
  `* ${label}\tHD(2,GPT,${partUuid},0x1000,0x100000)/File(\\EFI\\BOOT\\BOOTX64.EFI)`;

/** Turns the host into a UEFI machine. `findEspUuid` returns the UUID of a disk's second partition. */
export function addFakeFirmware(host: FakeHost, findEspUuid: (diskPath: string) => string): FakeFirmware {
  const entries = new Map([["0000", "* PXE\tPciRoot(0x0)/Pci(0x2,0x0)/MAC(525400123456,1)"]]);
  const describe = (text = ""): string => /GPT,([^,]+)/.exec(text)?.[1] ?? text.slice(2).split("\t")[0] ?? "";
  const firmware: FakeFirmware = {
    entries,
    order: ["0000"],
    listTargets: () => firmware.order.map((number) => describe(entries.get(number))),
  };
  const findFreeNumber = (index = 0): string => {
    const number = index.toString(16).toUpperCase().padStart(4, "0");
    return entries.has(number) ? findFreeNumber(index + 1) : number;
  };
  host.put("/sys/firmware/efi/fw_platform_size", "64\n");
  host.programs.set("efibootmgr", ({ argv }) => {
    const option = (name: string): string => argv[argv.indexOf(name) + 1] ?? "";
    if (argv.includes("--create")) {
      if (firmware.fault === "full")
        return { exitCode: 5, stderr: "Could not prepare Boot variable: No space left on device\n" };
      if (firmware.fault === "forgetful") return "";
      const number = findFreeNumber();
      entries.set(number, formatFakeBootEntry(option("--label"), findEspUuid(option("--disk"))));
      firmware.order = firmware.fault === "fixed-order" ? [...firmware.order, number] : [number, ...firmware.order];
    } else if (argv.includes("--delete-bootnum")) {
      entries.delete(option("--bootnum"));
      firmware.order = firmware.order.filter((number) => number !== option("--bootnum"));
    } else if (argv.includes("--bootorder")) {
      const order = option("--bootorder").split(",");
      if (!order.every((number) => entries.has(number)))
        return { exitCode: 8, stderr: "Invalid BootOrder order entry\n" };
      if (firmware.fault !== "fixed-order") firmware.order = order;
    }
    const lines = [...entries].map(([number, text]) => `Boot${number}${text}`);
    return [`BootOrder: ${firmware.order.join(",")}`, ...lines, ""].join("\n");
  });
  return firmware;
}
