import type { LuksFormatStep } from "./model.ts";

/**
 * Returns the device-mapper name of a LUKS volume. The prefix keeps it apart from `corium-root`, the mapping of the
 * root filesystem.
 */
export const luksMappingName = (name: string): string => `corium-luks-${name}`;
export const luksMappingPath = (name: string): string => `/dev/mapper/${luksMappingName(name)}`;
/**
 * Returns the unit that systemd-cryptsetup-generator creates from the volume's crypttab line. The dash is the only
 * character of a valid name that needs escaping.
 */
export const cryptsetupUnitName = (name: string): string =>
  `systemd-cryptsetup@${luksMappingName(name).replaceAll("-", "\\x2d")}.service`;

/** Returns a path that finds a LUKS header by UUID, whichever device it is on. */
export const luksDevicePathByUuid = (uuid: string): string => `/dev/disk/by-uuid/${uuid}`;

/** Returns the UUID that device-mapper gives an open LUKS 2 volume with this header UUID and name. */
export const luksMappingUuid = (uuid: string, name: string): string =>
  `CRYPT-LUKS2-${uuid.replaceAll("-", "")}-${luksMappingName(name)}`;

export const LUKS_KEY_DIRECTORY = "/var/lib/corium/luks";
/** Returns the file (mode 0600) that holds a volume's passphrase. The passphrase is stored nowhere else. */
export const luksPassphrasePath = (name: string): string => `${LUKS_KEY_DIRECTORY}/${name}.key`;
/**
 * Returns the file that holds the random initial key of a TPM volume. The file exists only until the TPM can unlock the
 * volume.
 */
export const luksBootstrapKeyPath = (name: string): string => `${LUKS_KEY_DIRECTORY}/${name}.bootstrap`;

/** A long random key cannot be guessed, so it gets the cheapest key derivation. */
export const RANDOM_KEY_DERIVATION_OPTIONS = ["--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000"] as const;

/**
 * A passphrase chosen by a person gets an expensive key derivation. The cost is fixed, because a benchmark takes ten
 * seconds on a slow machine and picks a different cost on each.
 */
const KEY_DERIVATION_OPTIONS = {
  passphrase: [
    "--pbkdf",
    "argon2id",
    "--pbkdf-memory",
    "65536",
    "--pbkdf-parallel",
    "1",
    "--pbkdf-force-iterations",
    "4",
  ],
  tpm2: RANDOM_KEY_DERIVATION_OPTIONS,
} as const;

/** Formats without a label. As with filesystems, the label is set later to mark the format as complete. */
export const luksFormatArgv = ({
  unlock,
  uuid,
  device,
  keyFile,
}: Pick<LuksFormatStep, "unlock" | "uuid" | "device" | "keyFile">): string[] => [
  "cryptsetup",
  "-q",
  "luksFormat",
  "--type",
  "luks2",
  "--uuid",
  uuid,
  ...KEY_DERIVATION_OPTIONS[unlock],
  device.path,
  keyFile,
];

export const luksSetLabelArgv = (path: string, label: string): string[] => [
  "cryptsetup",
  "-q",
  "config",
  "--label",
  label,
  path,
];

/** Builds the command that calls fsync on a device node. */
export const syncDeviceArgv = (path: string): string[] => ["sync", path];

export const luksDumpArgv = (path: string): string[] => ["cryptsetup", "luksDump", "--dump-json-metadata", path];

/**
 * Builds the command that tests a key: it exits with 0 if the key unlocks the volume and with 2 if not. Without
 * `--disable-external-tokens` any key would pass while the TPM can unlock the volume, because the token plugin is tried
 * first. A `keyFile` of `-` reads the key from stdin.
 */
export const luksTestKeyArgv = (path: string, keyFile: string): string[] => [
  "cryptsetup",
  "open",
  "--test-passphrase",
  "--disable-external-tokens",
  "--key-file",
  keyFile,
  path,
];

/** Builds the command that tests whether the TPM alone unlocks the volume. */
export const luksTestTpmUnlockArgv = (path: string): string[] => [
  "cryptsetup",
  "open",
  "--test-passphrase",
  "--token-only",
  "--token-type",
  "systemd-tpm2",
  path,
];

/** Builds the command that opens a volume with a key read from stdin. */
export const luksOpenWithKeyArgv = (path: string, mapping: string, extraOptions: readonly string[] = []): string[] => [
  "cryptsetup",
  "open",
  ...extraOptions,
  "--type",
  "luks2",
  "--disable-external-tokens",
  "--key-file",
  "-",
  path,
  mapping,
];

export const luksOpenWithTpmArgv = (path: string, mapping: string, extraOptions: readonly string[] = []): string[] => [
  "cryptsetup",
  "open",
  ...extraOptions,
  "--type",
  "luks2",
  "--token-only",
  "--token-type",
  "systemd-tpm2",
  path,
  mapping,
];

export const luksCloseArgv = (mapping: string): string[] => ["cryptsetup", "close", mapping];

export const SECURE_BOOT_PCRS = "7";
export const NO_PCRS = "";
/** PCR 15 is zero until the initramfs of a verified boot extends it, so this policy holds only in the initramfs. */
export const INITRAMFS_ONLY_PCRS = `7:sha256+15:sha256=${"0".repeat(64)}`;

export const luksEnrollTpmArgv = (path: string, keyFile: string, pcrs = SECURE_BOOT_PCRS): string[] => [
  "systemd-cryptenroll",
  `--unlock-key-file=${keyFile}`,
  "--tpm2-device=auto",
  `--tpm2-pcrs=${pcrs}`,
  path,
];

/**
 * Builds the command that wipes stale TPM key slots before a new one is enrolled. Wiping and enrolling must be separate
 * calls: for a different TPM with the same measurements, systemd-cryptenroll prints "This PCR set is already enrolled",
 * does nothing and exits with 0.
 */
export const luksWipeTpmSlotsArgv = (path: string, keyFile: string): string[] => [
  "systemd-cryptenroll",
  `--unlock-key-file=${keyFile}`,
  "--wipe-slot=tpm2",
  path,
];

/** Wipes key slots by type, never by number, because a number read a moment ago may now refer to another slot. */
export const luksWipePasswordSlotsArgv = (path: string): string[] => [
  "systemd-cryptenroll",
  "--unlock-tpm2-device=auto",
  "--wipe-slot=password",
  path,
];

/**
 * Builds the command that enrolls a recovery key. It prints the key and a newline on stdout, and explanatory text on
 * stderr.
 */
export const luksEnrollRecoveryKeyArgv = (
  path: string,
  keyFile: string | undefined,
  isReplacing: boolean,
): string[] => [
  "systemd-cryptenroll",
  keyFile === undefined ? "--unlock-tpm2-device=auto" : `--unlock-key-file=${keyFile}`,
  ...(isReplacing ? ["--wipe-slot=recovery"] : []),
  "--recovery-key",
  path,
];

export const TPM_AUTHORIZATION_OPTIONS = ["--token-only", "--token-type", "systemd-tpm2"] as const;

/** Builds the command that adds the random key in `file`. `authorization` has the options that unlock the volume. */
export const luksAddRecoveryKeyArgv = (
  path: string,
  key: { readonly slot: number; readonly file: string; readonly authorization: readonly string[] },
): string[] => [
  "cryptsetup",
  "-q",
  "luksAddKey",
  ...RANDOM_KEY_DERIVATION_OPTIONS,
  "--new-key-slot",
  String(key.slot),
  ...key.authorization,
  "--new-keyfile",
  key.file,
  path,
];

/** This command prints `NAME UUID` for every device-mapper mapping. */
export const listDeviceMappingsArgv = [
  "dmsetup",
  "info",
  "-c",
  "--noheadings",
  "--separator",
  " ",
  "-o",
  "name,uuid",
] as const;
