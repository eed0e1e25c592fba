/** Sets up a machine whose data disk, /dev/vdb with serial A, is blank or holds an encrypted volume. */
import { fail } from "../../../lib/core/app-error.ts";
import type { DiskInventory } from "../../../lib/core/disk.ts";
import { ok } from "../../../lib/core/result.ts";
import { blankDisk } from "../disks.ts";
import { SimulatedBlockLayer } from "../fake-disks/block-layer.ts";
import type { FakeSignature } from "../fake-disks/device.ts";
import { listSignatures } from "../fake-disks/probe-tools.ts";
import { VolatileDisk } from "../fake-disks/volatile-disk.ts";
import type { FakeHost } from "../fake-host.ts";
import { type FakeLuksKeySlot, FakeLuksState, listKeySlots, opensWithKey } from "./model.ts";
import { createLuksPrograms } from "./programs.ts";

export interface FakeVolumeDescription extends Omit<FakeSignature, "type"> {
  readonly slots: readonly FakeLuksKeySlot[];
  readonly inside?: FakeSignature | undefined;
}

const PATH = "/dev/vdb";
const IDENTITY = { serial: "A", sizeBytes: 512 * 1024 ** 2 };

export class FakeDataVolume extends FakeLuksState {
  readonly programs = createLuksPrograms(this);
  override needsKeyToWipe = true;

  constructor(volume?: FakeVolumeDescription) {
    super(new SimulatedBlockLayer([new VolatileDisk(IDENTITY.serial, IDENTITY.sizeBytes)], ["vdb"]), "a:7");
    if (volume !== undefined) this.format(PATH, volume.slots, volume.uuid).label = volume.label;
    if (volume?.inside !== undefined) this.contentOf(PATH).putFilesystem(volume.inside);
  }

  describe(): FakeVolumeDescription | undefined {
    const [header, found] = [this.headers.get(PATH), this.contentOf(PATH).filesystem];
    if (header === undefined) return undefined;
    const slots = listKeySlots(header)
      .sort((a, b) => a.sequence - b.sequence)
      .map(({ kind, opens }) => ({ kind, opens }));
    const inside = found && { type: found.type, uuid: found.uuid, label: found.label };
    return { uuid: header.uuid, label: header.label, slots, inside };
  }

  inventory(): DiskInventory {
    const { machine } = this;
    const found = machine.wholeDisks().flatMap((device) => listSignatures(machine, device));
    const signatures = found.map(({ type, offset, uuid = "", label }) => {
      return { type, uuid, device: PATH, where: `the whole disk at ${offset}`, ...(label && { label }) };
    });
    const users = [...machine.mappings].map(([name, open]) => ({
      kind: "dm" as const,
      name,
      isBusy: machine.isBusy(open),
    }));
    return { disks: [blankDisk(PATH, IDENTITY, { type: "ssd", signatures, users })], arrays: [], unknown: [] };
  }

  /** Simulates the unit that systemd generates from the mapping's line in crypttab. */
  openByCrypttab(mapping: string, fake: FakeHost) {
    const line = (fake.text("/etc/crypttab") ?? "").split("\n").find((each) => each.startsWith(`${mapping} `));
    const [, source, keyFile = "", options = ""] = line?.split(" ") ?? [];
    const header = this.headers.get(PATH);
    if (header === undefined || source !== `UUID=${header.uuid}`) return fail("systemd", "no such device");
    if (this.open.has(mapping)) return ok(undefined);
    const isOpenedByTpm = options.includes("tpm2-device=auto") && this.opensWithTpm(header);
    if (!isOpenedByTpm && !opensWithKey(header, fake.text(keyFile)))
      return fail("systemd", "Password querying disabled");
    return ok(this.map(mapping, PATH, fake));
  }

  /** Simulates the mount unit of an open volume. */
  mount(mapping: string, point: string) {
    const device = this.machine.mappings.get(mapping);
    if (device?.filesystem?.label === undefined) return fail("systemd", "no such device");
    this.machine.mounts = [{ device, point }];
    return ok(undefined);
  }
}
