import { readDiskInventory } from "../../disks/read-inventory.ts";
import type { SimulatedBlockLayer } from "../support/fake-disks/block-layer.ts";
import { publishDevices } from "../support/fake-disks/publish.ts";
import type { FakeHost } from "../support/fake-host.ts";
import { reuseRead } from "./crash-points.ts";

/** Reads the disk inventory. A crash sweep reuses the result for disks in the same state, as these are most of its calls. */
export function readCachedInventory(host: FakeHost, machine: SimulatedBlockLayer, mode: "disk" | "live" = "disk") {
  const devices = machine
    .devices()
    .map(({ path, disks, partition }) => [path, disks.map(({ serial }) => serial), partition]);
  const key = JSON.stringify([devices, machine.mounts.map(({ device }) => device.path), machine.contents()]);
  // The inventory begins with `udevadm settle`.
  return reuseRead(
    host,
    key,
    () => readDiskInventory(host, { mode }),
    () => publishDevices(machine, host),
  );
}
