import type { DiskIdentity } from "../lib/core/disk.ts";
import { luksBootstrapKeyPath, luksPassphrasePath } from "./argv.ts";
import type {
  LuksCrypttabStep,
  LuksEnrollTpmStep,
  LuksFormatStep,
  LuksStorePassphraseStep,
  LuksOpenStep,
  Unlock,
  LuksBackingDevice,
} from "./model.ts";
import { renderCrypttabLine } from "./render.ts";

/** The label always fits: a LUKS 2 label holds 47 bytes, and volume names have at most 32. */
export const luksHeaderLabel = (name: string): string => `corium-${name}`;

export interface LuksVolumeSpec {
  readonly name: string;
  readonly unlock: Unlock;
  readonly device: LuksBackingDevice;
  /** A description of the device for messages, such as `disk /dev/sdb (…)` or `array data`. */
  readonly deviceName: string;
  readonly uuid: string;
  readonly disks: readonly DiskIdentity[];
}

const keyFileOf = ({ name, unlock }: Pick<LuksVolumeSpec, "name" | "unlock">): string =>
  unlock === "tpm2" ? luksBootstrapKeyPath(name) : luksPassphrasePath(name);

export const planStorePassphraseStep = (volume: LuksVolumeSpec, field: string): LuksStorePassphraseStep => ({
  kind: "luks:key",
  id: `luks:${volume.name}:key`,
  title: `store the passphrase of volume ${volume.name}`,
  name: volume.name,
  device: volume.device,
  uuid: volume.uuid,
  keyFile: keyFileOf(volume),
  field,
});

export const planLuksFormatStep = (volume: LuksVolumeSpec): LuksFormatStep => ({
  kind: "luks:format",
  id: `luks:${volume.name}:format`,
  title: `format ${volume.deviceName} as encrypted volume ${volume.name}`,
  name: volume.name,
  device: volume.device,
  uuid: volume.uuid,
  label: luksHeaderLabel(volume.name),
  unlock: volume.unlock,
  keyFile: keyFileOf(volume),
  destroys: volume.disks,
});

export const planLuksEnrollTpmStep = (volume: LuksVolumeSpec): LuksEnrollTpmStep => ({
  kind: "luks:enroll",
  id: `luks:${volume.name}:enroll`,
  title: `bind volume ${volume.name} to the TPM`,
  name: volume.name,
  device: volume.device,
  uuid: volume.uuid,
  keyFile: keyFileOf(volume),
});

export const planCrypttabStep = (volume: LuksVolumeSpec): LuksCrypttabStep => ({
  kind: "luks:crypttab",
  id: `luks:${volume.name}:crypttab`,
  title: `configure volume ${volume.name} to unlock at boot`,
  line: renderCrypttabLine(volume),
});

export const planLuksOpenStep = ({ name, uuid, unlock }: LuksVolumeSpec): LuksOpenStep => ({
  kind: "luks:open",
  id: `luks:${name}:open`,
  title: `unlock volume ${name}`,
  name,
  uuid,
  unlock,
});
