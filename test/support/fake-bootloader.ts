/** A node in service whose image has a newer boot loader than its disks. */
import { createInitialBootEnv, encodeBootEnv } from "../../boot/bootenv.ts";
import { patchBiosBootImages } from "../../boot/loader.ts";
import { derivePartitionUuids } from "../../boot/uuids.ts";
import { type BootFacts, nodePaths } from "../../lib/core/paths.ts";
import { createStateStore } from "../../state/open.ts";
import { createBootloaderService } from "../../supervisor/upgrade/bootloader/service.ts";
import { copyDatabase } from "./copied-database.ts";
import { toLatin1 } from "./fake-disks/mounts.ts";
import { MIRROR_INSTALLATION_ID } from "./fake-disks/system-disks.ts";
import { type FakeMirrorDisk, fakeMirror } from "./fake-mirror.ts";
import { recordBaseline } from "./in-service.ts";

export const IMAGE_BOOT_DIRECTORY = "/usr/share/corium/boot";
const MIB = 1024 * 1024;
const ESP_FILES = {
  "shimx64.efi": "EFI/BOOT/BOOTX64.EFI",
  "grubx64.efi": "EFI/BOOT/grubx64.efi",
  "mmx64.efi": "EFI/BOOT/mmx64.efi",
  "grub.cfg": "EFI/debian/grub.cfg",
} as const;

type Age = "old" | "new";

const bootImage = Buffer.alloc(512, "b");
const coreImage = (age: Age): Buffer => Buffer.alloc(1024, age);

/** Returns the boot code and core image, as they are written for an offset in the BIOS boot partition. */
function renderBiosImages(age: Age, offset: number): readonly [string, string] {
  const [boot, core] = [Uint8Array.from(bootImage), Uint8Array.from(coreImage(age))];
  const images = patchBiosBootImages(boot, core, MIB + offset, MIB / 2);
  if (!images.ok) throw new Error(images.error.message);
  return [toLatin1(images.value.bootCode), toLatin1(images.value.core)];
}

/** Returns which boot loader each kind of firmware would start. */
export function describeBootloaderOf({ esp, code, bios }: FakeMirrorDisk): Record<"uefi" | "bios", Age | "broken"> {
  const findAge = (isWhole: (age: Age) => boolean) => (["old", "new"] as const).find(isWhole) ?? "broken";
  return {
    uefi: findAge((age) => Object.entries(ESP_FILES).every(([name, path]) => esp.readFile(path) === `${age} ${name}`)),
    bios: findAge((age) => bios.extents().some(([at, core]) => renderBiosImages(age, at).join() === `${code},${core}`)),
  };
}

export interface FakeBootloaderOptions {
  readonly isMirrored?: boolean;
  readonly isEncrypted?: boolean;
  readonly document?: string;
  readonly onCall?: (() => void) | undefined;
}

export type FakeBootloaderNode = ReturnType<typeof fakeBootloaderNode>;

export function fakeBootloaderNode(options: FakeBootloaderOptions = {}) {
  const { isMirrored = false, isEncrypted = false, document = "role: single\n" } = options;
  const env = Buffer.from(encodeBootEnv(createInitialBootEnv(MIRROR_INSTALLATION_ID))).toString();
  const mirror = fakeMirror(env, options.onCall);
  const { host } = mirror;
  if (!isMirrored) mirror.disks[1].pull();
  mirror.show();
  const disks = mirror.disks.slice(0, isMirrored ? 2 : 1);
  for (const disk of disks) {
    [disk.code, disk.core] = renderBiosImages("old", 0);
    for (const [name, path] of Object.entries(ESP_FILES)) disk.esp.putFile(path, `old ${name}`);
  }
  for (const name of Object.keys(ESP_FILES)) host.put(`${IMAGE_BOOT_DIRECTORY}/${name}`, `new ${name}`);
  host.put(`${IMAGE_BOOT_DIRECTORY}/boot.img`, Uint8Array.from(bootImage));
  host.put(`${IMAGE_BOOT_DIRECTORY}/core.img`, Uint8Array.from(coreImage("new")));
  host.put("/usr/share/corium/packages", "grub-common 2.12-9+deb13u4 aa\nshim-signed 1.51+16.1-2 bb\n");
  host.put("/sys/firmware/efi/fw_platform_size", "64\n");
  host.sync();

  const state = createStateStore(copyDatabase());
  recordBaseline(state, document);
  state.meta.set("in-service-at-ms", "1");
  const uuids = derivePartitionUuids(MIRROR_INSTALLATION_ID);
  const boot: BootFacts = {
    mode: "disk",
    slot: "A",
    rootHash: "a".repeat(64),
    installation: MIRROR_INSTALLATION_ID,
    isMirrored,
    partUuids: { esp: uuids.esp, boot: uuids.bootA, root: uuids.rootA, state: uuids.state, data: uuids.data },
    ...(isEncrypted && { encryption: { devices: { state: "/dev/vda7", data: "/dev/vda8" } } }),
  };
  const ports = { host, state, boot, paths: nodePaths(), version: "0.2.0", emit: (): void => undefined };
  return {
    host,
    state,
    disks,
    mirror,
    ports,
    env,
    /** Starts the service, as a new daemon does. */
    start: () => createBootloaderService(ports),
    powerCut: mirror.reboot,
  };
}
