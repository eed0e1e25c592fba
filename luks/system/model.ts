/** The encrypted state and data partitions of a system that was installed with `install.encrypt` (ADR 0310). */

export const SYSTEM_VOLUME_ROLES = ["state", "data"] as const;
export type SystemVolumeRole = (typeof SYSTEM_VOLUME_ROLES)[number];

/** The devices that hold the two LUKS headers: partitions, or arrays on a mirrored system. */
export type SystemVolumeDevices = Readonly<Record<SystemVolumeRole, string>>;

export interface SystemVolume {
  readonly role: SystemVolumeRole;
  readonly path: string;
}

export const listSystemVolumes = (devices: SystemVolumeDevices): readonly SystemVolume[] =>
  SYSTEM_VOLUME_ROLES.map((role) => ({ role, path: devices[role] }));

export const systemMappingName = (role: SystemVolumeRole): string => `corium-${role}`;
export const systemMappingPath = (role: SystemVolumeRole): string => `/dev/mapper/${systemMappingName(role)}`;

/** The dot keeps these labels apart from those of the document's volumes, which are `corium-NAME`. */
export const systemVolumeLabel = (role: SystemVolumeRole): string => `corium.${role}`;

/**
 * What a locked node needs in order to come up on the network. It is stored unencrypted, so anyone who has the disk can
 * read and change it.
 */
export interface UnlockRecord {
  readonly hostname: string;
  /** DHCP derives the node's client identifier, and therefore its address, from the machine ID. */
  readonly machineId: string;
  /** The files of /etc/systemd/network by name, without the overlays. */
  readonly networkFiles: Readonly<Record<string, string>>;
  /** Absent if the node is unclaimed or its API is disabled. Such a node can be unlocked only at its console. */
  readonly api?: UnlockApiSettings;
}

export interface UnlockApiSettings {
  readonly operatorCA: string;
  /** The TLS certificate and key of the locked node. They are not the node's own, which stay encrypted. */
  readonly certificate: string;
  readonly privateKey: string;
  /** The node's own certificate, and its key's signature over the fingerprint of `certificate`. */
  readonly nodeCertificate: string;
  readonly signature: string;
}

export interface RecoveryKeyFacts {
  /** True once the key has been sent to a locked node, whose identity cannot be verified. */
  readonly isExposed: boolean;
  /** The result of `digestRecoveryKey`. It is absent if an older release wrote the token. */
  readonly digest?: string;
  /** The key as an age file in base64, if it was encrypted to the document's recipients. */
  readonly encryptedKey?: string;
}

/** What the header of a system volume shows without a key. */
export interface SystemVolumeHeader {
  readonly usedSlots: readonly number[];
  readonly hasTpmSlot: boolean;
  readonly recoveryKey?: RecoveryKeyFacts & { readonly slot: number };
  readonly unlockRecord?: UnlockRecord;
  /** With verified boot, the state volume has a hash of both volume keys. */
  readonly pairDigest?: string;
  /** True while a reset replaces the volumes. */
  readonly hasResetMarker: boolean;
}
