/** Fakes the programs that map and release arrays. */
import type { FakeHost, FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { failWith } from "./command.ts";
import { FakeBlockDevice } from "./device.ts";
import { publishDevices } from "./publish.ts";

/** Does what `/usr/lib/corium/arrays map` does. */
export function mapFakeArrays(machine: SimulatedBlockLayer, fake: FakeHost): string {
  const units = fake.paths("/etc/systemd/system/").map((path) => fake.text(path) ?? "");
  for (const array of machine.arrays) {
    const { device } = array;
    if (!units.some((text) => text.includes(`What=/dev/disk/by-uuid/${device.filesystem?.uuid}\n`))) continue;
    array.mapping ??= new FakeBlockDevice(`corium-md-${device.parents[0]?.md?.name.split(":")[1]}`, "dm", [device]);
  }
  publishDevices(machine, fake);
  return "";
}

export const createDmsetup =
  (machine: SimulatedBlockLayer): FakeProgram =>
  ({ argv }, fake) => {
    const [, verb, name = "", , table = ""] = argv;
    if (verb === "create") {
      const array = machine.arrays.find(
        ({ device }) => table === `0 ${device.sizeBytes / 512} delay ${device.path} 0 0`,
      );
      if (array === undefined || machine.isBusy(array.device)) return failWith(`reload ioctl on ${name} failed`);
      array.mapping = new FakeBlockDevice(name, "dm", [array.device]);
    } else if (verb === "remove") {
      const array = machine.arrays.find(({ mapping }) => mapping?.path === `/dev/mapper/${argv.at(-1)}`);
      if (array?.mapping === undefined || machine.isBusy(array.mapping)) return failWith("Device or resource busy");
      delete array.mapping;
    }
    publishDevices(machine, fake);
    return "";
  };
