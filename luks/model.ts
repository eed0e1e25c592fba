import type { AppError } from "../lib/core/app-error.ts";
import type { DiskIdentity } from "../lib/core/disk.ts";
import type { StepBase } from "../lib/core/step.ts";

export type Unlock = "tpm2" | "passphrase";

/**
 * The device that holds a LUKS header: either a whole disk, whose identity must be verified at its path, or an array
 * under its stable name.
 */
export interface LuksBackingDevice {
  readonly path: string;
  readonly identity?: DiskIdentity;
}

/**
 * A step that stores the document's passphrase on the state partition, after checking it against the header if one
 * already exists.
 */
export interface LuksStorePassphraseStep extends StepBase {
  readonly kind: "luks:key";
  readonly name: string;
  readonly device: LuksBackingDevice;
  readonly uuid: string;
  readonly keyFile: string;
  /** The path of the secret's field in the document, such as `luks[vault].passphraseFrom`. */
  readonly field: string;
}

export interface LuksFormatStep extends StepBase {
  readonly kind: "luks:format";
  readonly name: string;
  readonly device: LuksBackingDevice;
  /** The header's UUID, which is chosen before formatting. */
  readonly uuid: string;
  /** The label is set last, so a header with this label is known to have its first key. */
  readonly label: string;
  readonly unlock: Unlock;
  readonly keyFile: string;
  readonly destroys: readonly DiskIdentity[];
}

/** A step that binds the volume to the TPM and then removes the bootstrap key. */
export interface LuksEnrollTpmStep extends StepBase {
  readonly kind: "luks:enroll";
  readonly name: string;
  readonly device: LuksBackingDevice;
  readonly uuid: string;
  readonly keyFile: string;
}

/** A step that writes the volume's line to /etc/crypttab. */
export interface LuksCrypttabStep extends StepBase {
  readonly kind: "luks:crypttab";
  readonly line: string;
}

export interface LuksOpenStep extends StepBase {
  readonly kind: "luks:open";
  readonly name: string;
  readonly uuid: string;
  readonly unlock: Unlock;
}

export type LuksStep = LuksStorePassphraseStep | LuksFormatStep | LuksEnrollTpmStep | LuksCrypttabStep | LuksOpenStep;

/** The kind of credential that unlocks a key slot. Any slot without a LUKS token counts as `password`. */
export type LuksKeySlotKind = "password" | "tpm2" | "recovery" | "other";

export interface LuksKeySlot {
  readonly number: number;
  readonly kind: LuksKeySlotKind;
}

export interface LuksHeader {
  readonly slots: readonly LuksKeySlot[];
  /** The PCRs of each systemd-tpm2 token. */
  readonly tpm2Pcrs: readonly (readonly number[])[];
}

/** The facts that decide whether this machine's TPM can protect a volume. They are read before planning. */
export interface TpmFacts {
  /** The value of `/sys/class/tpm/tpm0/tpm_version_major`. It is absent if the machine has no TPM. */
  readonly versionMajor?: number;
  readonly isEfi: boolean;
  readonly isSecureBoot: boolean;
  /** True if the kernel command line has `corium.luks-pcr7=acknowledged`. */
  readonly isAcknowledged: boolean;
  /** Why a test key could not be bound to the TPM, if that was tried. */
  readonly probeError?: AppError;
}

/**
 * The contents of a LUKS volume that the node has no record of, found by opening it with the unlock method in the
 * document.
 */
export interface ProbedLuksVolume {
  readonly uuid: string;
  readonly filesystem?: { readonly type: string; readonly uuid?: string; readonly label?: string };
}

/** The status of one LUKS volume, as reported in `NodeAnswer.storage.volumes[]`. */
export interface VolumeReport {
  readonly name: string;
  readonly unlock: Unlock;
  /** `missing` means that the device with the volume's header is not present. */
  readonly state: "open" | "locked" | "missing";
  /** This field is omitted if the header could not be read. */
  readonly hasRecoveryKey?: boolean;
}

export interface RecordedLuksVolume {
  readonly name: string;
  readonly uuid: string;
  readonly unlock: Unlock;
}
