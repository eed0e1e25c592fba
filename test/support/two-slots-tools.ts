/**
 * Simulates the disks and programs of a machine with two slots (two-slots.ts), in as much detail as an upgrade can
 * observe.
 */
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
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { raucSlotLinkPath } from "../../boot/slot-links.ts";
import { deriveSystemArrayUuid, MIRRORED_PARTITION_ROLES } from "../../boot/uuids.ts";
import type { UpgradeBundleManifest, ReleaseMetadata } from "../../lib/bundle/model.ts";
import { encodeBundleManifest } from "../../lib/bundle/parse.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { FakeHost, FakeProgram } from "./fake-host.ts";
import { MIRROR_INSTALLATION_ID } from "./fake-mirror.ts";

export const FAKE_SLOT_BYTES = 512 * 1024 * 1024;

/** Builds a fake bundle from a manifest, a payload and a trailing signature length. */
export const buildFakeUpgradeBundle = (
  release: ReleaseMetadata,
  documentSchema: UpgradeBundleManifest["documentSchema"] = {},
  payload = "payload",
): Buffer => Buffer.from(`${JSON.stringify({ release, documentSchema })}\n${payload}\n${"\0".repeat(8)}`);

const manifestOf = (text = ""): UpgradeBundleManifest | undefined =>
  text.endsWith("\0") ? (parseJson(text.split("\n")[0] ?? "") as UpgradeBundleManifest | undefined) : undefined;

const refusal = (stderr: string) => ({ exitCode: 1, stderr: `${stderr}\n` });

export class FakeSlotDisks {
  /** The boot environment on each disk's ESP, by disk name. */
  readonly esps: Map<string, BootEnv>;
  /** For each slot: the release in its root, if completely written, and its `slot.env` and kernel. */
  readonly slots: Record<
    BootSlot,
    { root?: ReleaseMetadata; env?: string; kernel?: Uint8Array; hasNoBootFiles?: boolean }
  >;
  booted: BootSlot = "A";
  readonly #isMirrored: boolean;
  readonly #mounts = new Map<string, string>();

  constructor(installed: ReleaseMetadata, isMirrored: boolean) {
    this.#isMirrored = isMirrored;
    this.esps = new Map(
      (isMirrored ? ["vda", "vdb"] : ["vda"]).map((name) => [name, createInitialBootEnv(MIRROR_INSTALLATION_ID)]),
    );
    const env = encodeSlotEnv({ ...installed, rootHash: installed.digest, args: "console=ttyS1" });
    this.slots = { A: { root: installed, env: Buffer.from(env).toString() }, B: {} };
  }

  /** Returns the kernel arguments that GRUB passes from the booted slot. */
  bootedArgs = (): string => decodeSlotEnv(this.slots[this.booted].env ?? "")?.args ?? "";

  device(kind: "root" | "boot", slot: BootSlot): string {
    const number = SYSTEM_PARTITIONS.find(({ role }) => role === `${kind}${slot}`)?.number;
    return `/dev/${this.#isMirrored ? "md" : "vda"}${number}`;
  }

  #slotOn = (device: string | undefined, kind: "root" | "boot") =>
    (["A", "B"] as const).filter((slot) => this.device(kind, slot) === device).map((slot) => this.slots[slot])[0];

  /** Returns the sysfs files that describe the arrays. */
  sysfs(): Record<string, string> {
    const files = (this.#isMirrored ? MIRRORED_PARTITION_ROLES : []).flatMap((role) => {
      const number = SYSTEM_PARTITIONS.find((each) => each.role === role)?.number;
      const members = [...this.esps.keys()].flatMap((disk) => [
        [`/sys/block/md${number}/md/dev-${disk}${number}/state`, "in_sync"],
        [`/sys/class/block/${disk}${number}`, ""],
      ]);
      return [[`/sys/block/md${number}/md/uuid`, deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, role)], ...members];
    });
    return Object.fromEntries(files) as Record<string, string>;
  }

  /** Records that a file was written durably. */
  written(path: string, content: Uint8Array | undefined): void {
    const slot = this.#slotOn(this.#mounts.get(path.replace(/\/slot\.env$/, "")), "boot");
    if (slot !== undefined && content !== undefined) slot.env = Buffer.from(content).toString();
  }

  #lsblk(): string {
    const node = (path: string, type: string, children: readonly object[]) => {
      const isRunning = path === this.device("root", this.booted);
      const root = { path: "/dev/mapper/corium-root", type: "crypt" };
      return { path, type, size: FAKE_SLOT_BYTES, children: isRunning ? [root] : children };
    };
    const disks = [...this.esps.keys()].map((disk) => {
      const partitions = SYSTEM_PARTITIONS.map(({ number, name }) => {
        const arrays = this.#isMirrored && number > 2 ? [node(`/dev/md${number}`, "raid1", [])] : [];
        return { ...node(`/dev/${disk}${number}`, "part", arrays), partn: number, partlabel: name };
      });
      return node(`/dev/${disk}`, "disk", partitions);
    });
    return JSON.stringify({ blockdevices: disks });
  }

  /**
   * Simulates `rauc install`, which marks the slot bad, writes to the devices behind the slot's symlinks, and does not
   * activate it.
   */
  #install(path: string, fake: FakeHost): ReturnType<FakeProgram> {
    const slot = otherSlot(this.booted);
    for (const [disk, env] of this.esps) {
      const marked = evaluateBootStateRequest(env, { kind: "set-state", slot, verdict: "bad" }, this.booted);
      if (!marked.ok) return refusal(`LastError: Failed marking slot ${slot} as bad`);
      this.esps.set(disk, marked.value.next ?? env);
    }
    const [root, boot] = (["root", "boot"] as const).map((kind) =>
      this.#slotOn(fake.node(raucSlotLinkPath(kind, slot))?.target, kind),
    );
    const release = manifestOf(fake.text(path))?.release;
    if (root === undefined || boot === undefined || release === undefined) return refusal("LastError: not found");
    delete root.root;
    if (fake.isTearing) return "";
    root.root = release;
    delete boot.env;
    delete boot.hasNoBootFiles;
    return "";
  }

  /** Simulates `dd` from one root partition to the other. */
  #copyRoot([, input = "", output = ""]: readonly string[], fake: FakeHost): ReturnType<FakeProgram> {
    const [from, to] = [input, output].map((operand) => this.#slotOn(operand.slice("if=".length), "root"));
    if (from?.root === undefined || to === undefined) return refusal("dd: No such file or directory");
    delete to.root;
    if (!fake.isTearing) to.root = from.root;
    return "";
  }

  programs(): Record<string, FakeProgram> {
    const diskOf = (device = ""): string => /vd[ab]/.exec(device)?.[0] ?? "vda";
    return {
      lsblk: () => this.#lsblk(),
      mkdir: () => "",
      mount: ({ argv }, fake) => {
        const [device = "", directory = ""] = argv.slice(-2);
        this.#mounts.set(directory, device);
        const [esp, slotEnv] = [this.esps.get(diskOf(device)), this.#slotOn(device, "boot")?.env];
        if (argv.includes("vfat") && esp !== undefined) fake.put(`${directory}/corium/env`, encodeBootEnv(esp));
        else if (slotEnv !== undefined) fake.put(`${directory}/slot.env`, slotEnv);
        const kernel = this.#slotOn(device, "boot")?.kernel;
        if (kernel !== undefined) fake.put(`${directory}/vmlinuz`, kernel);
        return "";
      },
      umount: ({ argv }, fake) => {
        for (const path of fake.paths(`${argv.at(-1)}/`)) fake.drop(path);
        return "";
      },
      "mkfs.ext4": ({ argv }) => {
        const slot = this.#slotOn(argv.at(-1), "boot");
        if (slot === undefined) return refusal("mkfs.ext4: No such file or directory");
        delete slot.env;
        slot.hasNoBootFiles = true;
        return "";
      },
      dd: ({ argv, stdinText }, fake) => {
        if (argv[1]?.startsWith("if=") === true) return this.#copyRoot(argv, fake);
        const [path = "", env] = [argv[1]?.slice("of=".length), decodeBootEnv(Buffer.from(stdinText))];
        if (fake.isTearing || !env.ok) return "";
        fake.put(path, stdinText);
        this.esps.set(diskOf(this.#mounts.get(path.replace("/corium/env", ""))), env.value);
        return "";
      },
      rauc: ({ argv }, fake) => {
        const path = argv.at(-1) ?? "";
        if (argv[1] === "install") return this.#install(path, fake);
        const manifest = manifestOf(fake.text(path));
        if (manifest === undefined) return refusal("Signature size (7306916068917079330) exceeds bundle size");
        const bundle = { "verity-size": 0, "verity-salt": "00", "verity-hash": "00" };
        return JSON.stringify({ update: { build: encodeBundleManifest(manifest) }, bundle });
      },
      veritysetup: ({ argv }, fake) => {
        const [path = "", hash] = argv.slice(-2);
        const isWhole = this.#slotOn(path, "root")?.root?.digest === hash || fake.text(path)?.includes("\npayload");
        return isWhole === true ? "" : refusal("Verification of data area failed.");
      },
      cp: ({ argv: [, flag, from = "", to = ""] }, fake) => {
        // With -t, the first operand is the directory that receives a slot's kernel and initramfs.
        if (flag === "-t") delete this.#slotOn(this.#mounts.get(from), "boot")?.hasNoBootFiles;
        for (const path of fake.paths(`${from}/`)) fake.put(to + path.slice(from.length), fake.text(path) ?? "");
        return "";
      },
      sync: (_, fake) => (fake.sync(), ""),
    };
  }
}
