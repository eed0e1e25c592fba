/**
 * The file locations on a node. Everything persistent is under the state directory and everything else under the run
 * directory, so that tests and `--state-dir` can relocate them together.
 */
export interface NodePaths {
  /** The directory for persistent state, on the corium partition. */
  readonly stateDir: string;
  /** The SQLite database, which uses WAL and synchronous=FULL. */
  readonly database: string;
  /** This marker file exists once bootstrap has finished. */
  readonly marker: string;
  /** The persistent copy of the allow-listed files in /etc, which is copied into place before PID 1 starts. */
  readonly keptEtc: string;
  /** The directory with the API server's key and certificate, which are generated once. */
  readonly apiDir: string;
  readonly tmpDir: string;
  readonly runDir: string;
  readonly socket: string;
  /** The file that holds the claim code for this boot, with mode 0600. */
  readonly enrollment: string;
  /** The file in which the initramfs writes the BootFacts. */
  readonly bootFacts: string;
  /**
   * This file holds the plan of a requested reset until the reset finishes. It is outside the database because the
   * reset erases the database.
   */
  readonly resetIntent: string;
  /** This marker file exists once a reset can no longer be undone. The k0s unit checks for it and does not start. */
  readonly resetErasing: string;
  /**
   * This file identifies the machine that the disk was installed in. The initramfs records it and compares it at boot.
   */
  readonly board: string;
  /**
   * The initramfs writes this file if the disk is in a different machine. k0s, the overlay and bootstrap then do not
   * start during this boot.
   */
  readonly diskMove: string;
  /**
   * The operator CA and the media key from boot media that cctl made. The initramfs writes the file, an installation
   * keeps it and a reset removes it. Backups leave it out.
   */
  readonly mediaClaim: string;
  /** The initramfs writes this marker file if the boot media tell the node to use no document but its own. */
  readonly awaitDocument: string;
  /** The node's own document, which is the highest-priority configuration source. */
  readonly config: string;
  /** The default document in the image, which is the lowest-priority configuration source. */
  readonly bakedConfig: string;
}

/** The subdirectories of the state directory at or below which nothing may be mounted. */
export const RESERVED_STATE_DIRECTORIES = ["api", "by-hand", "etc", "luks", "ssh", "state", "tmp", "undo"] as const;

/** All names that Corium uses in the state directory. Any other name is available to the user. */
export const RESERVED_STATE_DIR_ENTRIES: readonly string[] = [
  ...RESERVED_STATE_DIRECTORIES,
  "bootstrapped",
  "corium.db",
  "corium.db-shm",
  "corium.db-wal",
  "lost+found",
  "reset-erasing",
  "reset.json",
];

export function nodePaths(stateDir = "/var/lib/corium", runDir = "/run/corium"): NodePaths {
  return {
    stateDir,
    database: `${stateDir}/corium.db`,
    marker: `${stateDir}/bootstrapped`,
    keptEtc: `${stateDir}/etc`,
    apiDir: `${stateDir}/api`,
    tmpDir: `${stateDir}/tmp`,
    runDir,
    socket: `${runDir}/api.sock`,
    enrollment: `${runDir}/enrolment.json`,
    bootFacts: `${runDir}/boot.json`,
    resetIntent: `${stateDir}/reset.json`,
    resetErasing: `${stateDir}/reset-erasing`,
    board: `${stateDir}/state/board`,
    diskMove: `${runDir}/other-board`,
    mediaClaim: `${stateDir}/state/media-claim.json`,
    awaitDocument: `${runDir}/wait-for-document`,
    config: "/etc/corium/config.yaml",
    bakedConfig: "/usr/share/corium/config.yaml",
  };
}

/**
 * The facts that the initramfs records about this boot, as JSON in `/run/corium/boot.json`. In `live` mode the root
 * comes from boot media or the network and nothing persists. In `disk` mode it is an installed slot.
 */
export interface BootFacts {
  readonly mode: "live" | "disk";
  readonly slot?: "A" | "B";
  /** The installation ID of the disk that GRUB was loaded from. */
  readonly installation?: string;
  /** The dm-verity root hash of the running root filesystem. */
  readonly rootHash?: string;
  /** The lower-case partition UUIDs of the booted disk, as GRUB and the installer refer to them. */
  readonly partUuids?: {
    readonly esp: string;
    readonly boot: string;
    readonly root: string;
    readonly state: string;
    readonly data: string;
  };
  /** True if the system is on RAID arrays across two disks. `partUuids` then describes the disk that was booted. */
  readonly isMirrored?: boolean;
  /** Present if the state and data partitions are encrypted. */
  readonly encryption?: {
    /** The devices that hold the two LUKS headers. */
    readonly devices: { readonly state: string; readonly data: string };
    /** Absent while the node is locked. */
    readonly unlockedBy?: "tpm" | "console" | "network";
  };
  /**
   * On a live system, the directory with the `vmlinuz`, `initrd` and `root.img` that an installation copies.
   * `hashOffsetBytes` is the size of the squashfs in root.img, after which the verity tree starts.
   */
  readonly image?: { readonly directory: string; readonly hashOffsetBytes: number };
  /** On a PXE-booted live system, the URL that the root image was fetched from. */
  readonly fetchedFrom?: string;
  /** The boot media's device and its read-only mount point, if the system booted from media. */
  readonly medium?: { readonly device: string; readonly mountPoint: string };
  /**
   * Problems such as a state partition that could not be mounted. The node still runs, but must report itself as
   * degraded.
   */
  readonly problems?: readonly string[];
}

/** The initramfs creates this file if a GRUB that is signed with the owner's keys has verified this boot. */
export const VERIFIED_BOOT_FLAG_PATH = "/run/corium/verified-boot";

/** On a locked node, this file holds one line that says why the TPM did not unlock the partitions. */
export const LOCKED_REASON_PATH = "/run/corium/locked/reason";

/** The directory on the data partition that holds an upgrade bundle while it is being received. */
export const UPGRADE_BUNDLE_DIRECTORY = "/var/corium/upgrade";

/**
 * The directory on the data partition for image bundles received before the first boot, when the k0s directory may
 * still be moved to its own disk.
 */
export const PENDING_IMAGES_DIRECTORY = "/var/corium/waiting-images";

/**
 * The directory on the data partition for a backup that was uploaded for a restore. The backup is encrypted with a key
 * that exists only in memory.
 */
export const RESTORE_UPLOAD_DIRECTORY = "/var/corium/restore";

/**
 * The site's CA certificates in PEM, trusted in addition to the system's when fetching secrets and releases and when
 * accessing the backup bucket. The file persists across reboots.
 */
export const SITE_CA_PATH = "/etc/corium/site-ca.pem";

/**
 * Returns true if the path is covered by the list of persistent paths. List entries are files, or directories with a
 * trailing slash.
 */
export const isPersistentPath = (kept: readonly string[], path: string): boolean =>
  kept.some((one) => (one.endsWith("/") ? `${path}/`.startsWith(one) : path === one));

/** The file with the node's TLS key and certificate. */
export const serverIdentityPath = ({ apiDir }: Pick<NodePaths, "apiDir">): string => `${apiDir}/server.pem`;

/** Compares two normalized absolute paths. */
export const isAtOrBelow = (path: string, directory: string): boolean =>
  `${path}/`.startsWith(directory.endsWith("/") ? directory : `${directory}/`);

/** Returns the innermost of the directories that holds the path. */
export const findInnermost = (path: string, directories: Iterable<string>): string | undefined =>
  [...directories].filter((each) => isAtOrBelow(path, each)).toSorted((a, b) => b.length - a.length)[0];
