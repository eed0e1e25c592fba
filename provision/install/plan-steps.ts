/**
 * Lists the steps that install Corium on disks that the planner has accepted.
 *
 * With `install.mirror`, two disks get the same layout, and each pair of partitions that the firmware does not read
 * directly becomes a RAID 1 array. All later steps write to the arrays. With `install.encrypt`, the state and data
 * filesystems are inside LUKS volumes on those partitions or arrays.
 */
import { encodeSlotEnv } from "../../boot/bootenv.ts";
import { type DiskLayout, type PartitionRole, getPartitionByRole } from "../../boot/layout.ts";
import {
  type MirroredPartitionRole,
  MIRRORED_PARTITION_ROLES,
  deriveSystemArrayUuid,
  getSystemArrayName,
} from "../../boot/uuids.ts";
import type { Document } from "../../config/document.ts";
import { describeDisk } from "../../disks/describe.ts";
import { diskToStepTargetDevice } from "../../disks/plan.ts";
import { ARCHITECTURES, HOST_ARCHITECTURE } from "../../lib/core/architecture.ts";
import type { Disk } from "../../lib/core/disk.ts";
import { type SystemVolumeDevices, systemMappingPath } from "../../luks/system/model.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import { listImageBundlesToImport } from "../../lib/images/bundle.ts";
import type {
  InstallBootloaderStep,
  InstallImageSource,
  InstallStep,
  InstallerCreateArraysStep,
  InstallerPartitionStep,
} from "./model.ts";

const FIRMWARE_TYPES = ARCHITECTURES[HOST_ARCHITECTURE].hasBios ? "BIOS and UEFI" : "UEFI";

export interface TargetWithLayout {
  readonly disk: Disk;
  readonly layout: DiskLayout;
}

interface InstallContent {
  readonly document: Pick<Document, "install" | "role" | "images">;
  readonly documentSha256: string;
  readonly image: InstallImageSource;
  readonly version: string;
  /** All kernel arguments of the first slot, including the document's. */
  readonly args: string;
}

export function planInstallSteps(
  layouts: readonly TargetWithLayout[],
  installation: string,
  input: InstallContent,
): readonly InstallStep[] {
  const { image, version, args } = input;
  const [first] = layouts;
  if (first === undefined) return [];
  const isMirror = layouts.length > 1;
  const uuidOf = (role: PartitionRole): string => getPartitionByRole(first.layout, role).partUuid;
  const pathOf = (role: MirroredPartitionRole): string =>
    isMirror ? arrayDevicePath(deriveSystemArrayUuid(installation, role)) : `/dev/disk/by-partuuid/${uuidOf(role)}`;
  const slotEnv = encodeSlotEnv({ version, args, rootHash: image.rootHash, hashOffsetBytes: image.hashOffsetBytes });
  const isEncrypted = input.document.install?.encrypt !== undefined;
  const devices = { state: pathOf("state"), data: pathOf("data") };
  const { state, data } = isEncrypted
    ? { state: systemMappingPath("state"), data: systemMappingPath("data") }
    : devices;
  return [
    ...layouts.map((target, index): InstallerPartitionStep => ({
      kind: "install:partition",
      id: `install:partition${suffixOf(index)}`,
      title: `partition ${describeDisk(target.disk)}`,
      device: diskToStepTargetDevice(target.disk),
      layout: target.layout,
      destroys: [target.disk.identity],
    })),
    ...(isMirror ? [arraysStep(layouts, installation)] : []),
    {
      kind: "install:slot",
      id: "install:slot",
      title: `write Corium ${version} to slot A`,
      slot: "A",
      image,
      rootPath: pathOf("rootA"),
      bootPath: pathOf("bootA"),
      bootUuid: uuidOf("bootA"),
      slotEnv: new TextDecoder().decode(slotEnv),
    },
    ...(isEncrypted ? [encryptStep(devices)] : []),
    {
      kind: "install:state",
      id: "install:state",
      title: "create the filesystems for state and data",
      filesystems: [
        { path: state, uuid: uuidOf("state"), label: "corium-state" },
        { path: data, uuid: uuidOf("data"), label: "corium-data" },
      ],
    },
    ...imagesSteps(input, data),
    {
      kind: "install:document",
      id: "install:document",
      title: "copy the document, claim and node identity to the disk",
      statePath: state,
      ...(isEncrypted && { stateHeaderPath: devices.state }),
      installation,
      documentSha256: input.documentSha256,
    },
    ...(isEncrypted ? [closeStep(devices)] : []),
    // Firmware starts any disk that has a boot loader. Until the system is complete, it must fall through to the boot
    // media, so that an interrupted installation resumes.
    ...layouts.map((target, index) => loaderStep(target, index, isMirror, installation)),
    {
      kind: "install:boot",
      id: "install:boot",
      title: isMirror ? "make both disks bootable" : "make the disk bootable",
      disks: layouts.map(({ disk, layout }) => ({
        device: diskToStepTargetDevice(disk),
        espPartUuid: getPartitionByRole(layout, "esp").partUuid,
      })),
      installation,
    },
  ];
}

const encryptStep = (devices: SystemVolumeDevices): InstallStep => ({
  kind: "install:encrypt",
  id: "install:encrypt",
  title: "encrypt the state and data partitions",
  devices,
});

const closeStep = (devices: SystemVolumeDevices): InstallStep => ({
  kind: "install:close",
  id: "install:close",
  title: "close the encrypted partitions",
  devices,
});

function imagesSteps({ document }: InstallContent, dataPath: string): readonly InstallStep[] {
  const bundles = listImageBundlesToImport(document).flatMap(({ name, sha256, seed }) =>
    seed === undefined ? [] : [{ name, sha256, seed }],
  );
  if (bundles.length === 0) return [];
  return [
    { kind: "install:images", id: "install:images", title: "copy the image bundles to the disk", dataPath, bundles },
  ];
}

const suffixOf = (index: number): string => (index === 0 ? "" : ":mirror");

const arraysStep = (layouts: readonly TargetWithLayout[], installation: string): InstallerCreateArraysStep => ({
  kind: "install:arrays",
  id: "install:arrays",
  title: "create the RAID 1 arrays on both disks",
  arrays: MIRRORED_PARTITION_ROLES.map((role) => ({
    name: getSystemArrayName(role),
    uuid: deriveSystemArrayUuid(installation, role),
    members: layouts.map(({ layout }) => getPartitionByRole(layout, role).partUuid),
  })),
});

function loaderStep(
  { disk, layout }: TargetWithLayout,
  index: number,
  isMirror: boolean,
  installation: string,
): InstallBootloaderStep {
  const bios = getPartitionByRole(layout, "bios");
  return {
    kind: "install:loader",
    id: `install:loader${suffixOf(index)}`,
    title: `write the boot loader for ${FIRMWARE_TYPES}${isMirror ? ` to ${describeDisk(disk)}` : ""}`,
    device: diskToStepTargetDevice(disk),
    biosPartUuid: bios.partUuid,
    biosStartBytes: bios.startBytes,
    biosSizeBytes: bios.sizeBytes,
    espPartUuid: getPartitionByRole(layout, "esp").partUuid,
    sectorBytes: layout.sectorBytes,
    installation,
  };
}
