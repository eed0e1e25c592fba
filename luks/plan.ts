import type { DiskIdentity } from "../lib/core/disk.ts";
import { bootstrapKeyFile, passphraseFile } from "./argv.ts";
import type {
  LuksCrypttabStep,
  LuksEnrollStep,
  LuksFormatStep,
  LuksKeyStep,
  LuksOpenStep,
  Unlock,
  VolumeDevice,
} from "./model.ts";
import { crypttabLine } from "./render.ts";

/** The label always fits: a LUKS 2 label holds 47 bytes, and volume names have at most 32. */
export const headerLabel = (name: string): string => `corium-${name}`;

export interface VolumeOrder {
  readonly name: string;
  readonly unlock: Unlock;
  readonly device: VolumeDevice;
  /** A description of the device for messages, such as `disk /dev/sdb (…)` or `array data`. */
  readonly deviceName: string;
  readonly uuid: string;
  readonly disks: readonly DiskIdentity[];
}

const keyFileOf = ({ name, unlock }: Pick<VolumeOrder, "name" | "unlock">): string =>
  unlock === "tpm2" ? bootstrapKeyFile(name) : passphraseFile(name);

export const keyStep = (volume: VolumeOrder, field: string): LuksKeyStep => ({
  kind: "luks:key",
  id: `luks:${volume.name}:key`,
  title: `keep the passphrase of volume ${volume.name}`,
  name: volume.name,
  device: volume.device,
  uuid: volume.uuid,
  keyFile: keyFileOf(volume),
  field,
});

export const formatStep = (volume: VolumeOrder): LuksFormatStep => ({
  kind: "luks:format",
  id: `luks:${volume.name}:format`,
  title: `encrypt ${volume.deviceName} as volume ${volume.name}`,
  name: volume.name,
  device: volume.device,
  uuid: volume.uuid,
  label: headerLabel(volume.name),
  unlock: volume.unlock,
  keyFile: keyFileOf(volume),
  destroys: volume.disks,
});

export const enrollStep = (volume: VolumeOrder): LuksEnrollStep => ({
  kind: "luks:enroll",
  id: `luks:${volume.name}:enroll`,
  title: `bind volume ${volume.name} to the TPM`,
  name: volume.name,
  device: volume.device,
  uuid: volume.uuid,
  keyFile: keyFileOf(volume),
});

export const crypttabStep = (volume: VolumeOrder): LuksCrypttabStep => ({
  kind: "luks:crypttab",
  id: `luks:${volume.name}:crypttab`,
  title: `record volume ${volume.name} for the next boots`,
  line: crypttabLine(volume),
});

export const openStep = ({ name, uuid, unlock }: VolumeOrder): LuksOpenStep => ({
  kind: "luks:open",
  id: `luks:${name}:open`,
  title: `open volume ${name}`,
  name,
  uuid,
  unlock,
});
