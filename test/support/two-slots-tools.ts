/** Sets up the disks of a machine with two slots (two-slots.ts), and fakes RAUC and veritysetup on them. */
import {
  type BootEnv,
  decodeBootEnv,
  decodeSlotEnv,
  encodeBootEnv,
  encodeSlotEnv,
  createInitialBootEnv,
  otherSlot,
  type BootSlot,
} from "../../boot/bootenv.ts";
import { evaluateBootStateRequest } from "../../boot/bootstate.ts";
import { raucSlotLinkPath } from "../../boot/slot-links.ts";
import type { UpgradeBundleManifest, ReleaseMetadata } from "../../lib/bundle/model.ts";
import { encodeBundleManifest } from "../../lib/bundle/parse.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { SimulatedBlockLayer } from "./fake-disks/block-layer.ts";
import { failWith } from "./fake-disks/command.ts";
import { FakeBlockDevice, TORN_WRITE } from "./fake-disks/device.ts";
import { fromLatin1, toLatin1 } from "./fake-disks/mounts.ts";
import { createDiskPrograms } from "./fake-disks/programs.ts";
import { publishDevices } from "./fake-disks/publish.ts";
import { createSystemDisks, getSystemPartition, MIRROR_INSTALLATION_ID } from "./fake-disks/system-disks.ts";
import type { FakeHost, FakeProgram } from "./fake-host.ts";

/** Builds a fake bundle from a manifest, a payload and a trailing signature length. */
export const buildFakeUpgradeBundle = (
  release: ReleaseMetadata,
  documentSchema: UpgradeBundleManifest["documentSchema"] = {},
  payload = "payload",
): Buffer => Buffer.from(`${JSON.stringify({ release, documentSchema })}\n${payload}\n${"\0".repeat(8)}`);

const manifestOf = (text = ""): UpgradeBundleManifest | undefined =>
  text.endsWith("\0") ? (parseJson(text.split("\n")[0] ?? "") as UpgradeBundleManifest | undefined) : undefined;

const BOOT_FILES = { vmlinuz: "kernel", initrd: "initramfs" };

/** A root image is its release's metadata. Returns undefined unless it is completely written. */
const releaseOn = (device?: FakeBlockDevice) => parseJson(device?.read("raw+0") ?? "") as ReleaseMetadata | undefined;

export class FakeSlotDisks {
  readonly machine: SimulatedBlockLayer;
  booted: BootSlot = "A";

  constructor(installed: ReleaseMetadata, isMirrored: boolean) {
    // Each array has the number of its partition.
    this.machine = createSystemDisks(isMirrored, 3);
    for (const { serial } of this.machine.disks) {
      this.#esp(serial).putFilesystem({ type: "vfat" });
      this.putBootEnv(serial, createInitialBootEnv(MIRROR_INSTALLATION_ID));
    }
    this.putSlot(
      "A",
      installed,
      toLatin1(encodeSlotEnv({ ...installed, rootHash: installed.digest, args: "console=ttyS1" })),
    );
    this.putSlot("B");
  }

  #esp = (disk: string) => getSystemPartition(this.machine, disk, "esp");

  device(kind: "root" | "boot", slot: BootSlot): FakeBlockDevice {
    const partition = getSystemPartition(this.machine, "vda", `${kind}${slot}`);
    return this.machine.holderOf(partition)?.device ?? partition;
  }

  /** The boot environment on each disk's ESP, by disk name. */
  get esps(): ReadonlyMap<string, BootEnv> {
    return new Map(
      this.machine.disks.map(({ serial }) => {
        const env = decodeBootEnv(fromLatin1(this.#esp(serial).readFile("corium/env") ?? ""));
        if (!env.ok) throw new Error(env.error.message);
        return [serial, env.value];
      }),
    );
  }

  putBootEnv = (disk: string, env: BootEnv): void =>
    this.#esp(disk).putFile("corium/env", toLatin1(encodeBootEnv(env)));

  get slots() {
    const describe = (slot: BootSlot) => {
      const boot = this.device("boot", slot);
      const hasNoBootFiles = Object.keys(BOOT_FILES).some((name) => !boot.readFile(name));
      return { root: releaseOn(this.device("root", slot)), env: boot.readFile("slot.env"), hasNoBootFiles };
    };
    return { A: describe("A"), B: describe("B") };
  }

  /** Replaces a slot's content. Without a release the slot is empty. */
  putSlot(slot: BootSlot, release?: ReleaseMetadata, env = ""): void {
    this.device("root", slot).put("raw+0", JSON.stringify(release));
    this.device("boot", slot).putFilesystem({ type: "ext4" }, release && { ...BOOT_FILES, "slot.env": env });
  }

  /** Returns the kernel arguments that GRUB passes from the booted slot. */
  bootedArgs = (): string => decodeSlotEnv(this.device("boot", this.booted).readFile("slot.env") ?? "")?.args ?? "";

  /** Opens the root of a slot, as the initramfs does. */
  boot(slot: BootSlot, host: FakeHost): void {
    this.booted = slot;
    this.machine.mappings.set("corium-root", new FakeBlockDevice("corium-root", "crypt", [this.device("root", slot)]));
    // An upgrade looks at sysfs only for arrays.
    if (this.machine.arrays.length > 0) publishDevices(this.machine, host);
  }

  /**
   * Simulates `rauc install`, which marks the slot bad, writes to the devices behind the slot's symlinks, and does not
   * activate it.
   */
  #install(path: string, fake: FakeHost): ReturnType<FakeProgram> {
    const slot = otherSlot(this.booted);
    for (const [disk, env] of this.esps) {
      const marked = evaluateBootStateRequest(env, { kind: "set-state", slot, verdict: "bad" }, this.booted);
      if (!marked.ok) return failWith(`LastError: Failed marking slot ${slot} as bad`);
      this.putBootEnv(disk, marked.value.next ?? env);
    }
    const [root, boot] = (["root", "boot"] as const).map((kind) =>
      this.machine.find(fake.node(raucSlotLinkPath(kind, slot))?.target),
    );
    const release = manifestOf(fake.text(path))?.release;
    if (root === undefined || boot === undefined || release === undefined) return failWith("LastError: not found");
    root.put("raw+0", fake.isTearing ? TORN_WRITE : JSON.stringify(release));
    if (!fake.isTearing) boot.putFilesystem({ type: "ext4" }, BOOT_FILES);
    return "";
  }

  programs(): Record<string, FakeProgram> {
    return {
      ...createDiskPrograms(this.machine),
      rauc: ({ argv }, fake) => {
        const path = argv.at(-1) ?? "";
        if (argv[1] === "install") return this.#install(path, fake);
        const manifest = manifestOf(fake.text(path));
        if (manifest === undefined) return failWith("Signature size (7306916068917079330) exceeds bundle size");
        const bundle = { "verity-size": 0, "verity-salt": "00", "verity-hash": "00" };
        return JSON.stringify({ update: { build: encodeBundleManifest(manifest) }, bundle });
      },
      veritysetup: ({ argv }, fake) => {
        const [path = "", hash] = argv.slice(-2);
        const isWhole = releaseOn(this.machine.find(path))?.digest === hash || fake.text(path)?.includes("\npayload");
        return isWhole === true ? "" : failWith("Verification of data area failed.");
      },
    };
  }
}
