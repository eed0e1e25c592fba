/**
 * Where things are on a node. One `--state-dir` roots everything that must survive, one run folder the rest:
 * tests and `--state-dir` move them together.
 */
export interface Paths {
  /** On the corium partition. */
  readonly stateDir: string;
  /** SQLite, WAL, synchronous=FULL. */
  readonly database: string;
  /** The marker: bootstrap is over. */
  readonly marker: string;
  /** The allow-listed part of /etc, copied in before PID 1 starts. */
  readonly keptEtc: string;
  /** The API's own key and certificate, minted once. */
  readonly apiDir: string;
  readonly tmpDir: string;
  readonly runDir: string;
  readonly socket: string;
  /** The claim code of this boot, 0600. */
  readonly enrolment: string;
  /** Written by the initramfs: see BootFacts. */
  readonly bootFacts: string;
  /** A reset was asked for and is not over: what it is to do. Outside the database, which it erases. */
  readonly resetIntent: string;
  /** Beside it, from the moment that there is no way back: k0s is not started any more (its unit looks for this). */
  readonly resetErasing: string;
  /** The board that this disk belongs to; the initramfs records and compares it. */
  readonly board: string;
  /** Written by the initramfs on any other board: k0s, the overlay and bootstrap are held back for this boot. */
  readonly otherBoard: string;
  /** Source 1. */
  readonly config: string;
  /** Source 4. */
  readonly bakedConfig: string;
}

/** Folders of the state that nothing may be mounted at or below. */
export const STATE_FOLDERS = ["api", "by-hand", "etc", "luks", "ssh", "state", "tmp", "undo"] as const;

/** All that Corium has there; every other name is the user's. */
export const STATE_NAMES: readonly string[] = [
  ...STATE_FOLDERS,
  "bootstrapped",
  "corium.db",
  "corium.db-shm",
  "corium.db-wal",
  "lost+found",
  "reset-erasing",
  "reset.json",
];

export function nodePaths(stateDir = "/var/lib/corium", runDir = "/run/corium"): Paths {
  return {
    stateDir,
    database: `${stateDir}/corium.db`,
    marker: `${stateDir}/bootstrapped`,
    keptEtc: `${stateDir}/etc`,
    apiDir: `${stateDir}/api`,
    tmpDir: `${stateDir}/tmp`,
    runDir,
    socket: `${runDir}/api.sock`,
    enrolment: `${runDir}/enrolment.json`,
    bootFacts: `${runDir}/boot.json`,
    resetIntent: `${stateDir}/reset.json`,
    resetErasing: `${stateDir}/reset-erasing`,
    board: `${stateDir}/state/board`,
    otherBoard: `${runDir}/other-board`,
    config: "/etc/corium/config.yaml",
    bakedConfig: "/usr/share/corium/config.yaml",
  };
}

/**
 * What the initramfs found out, as JSON in `/run/corium/boot.json`.
 * `live`: root from a medium or the network, nothing kept. `disk`: an installed slot.
 */
export interface BootFacts {
  readonly mode: "live" | "disk";
  readonly slot?: "A" | "B";
  /** Installation id of the disk that GRUB came from. */
  readonly installation?: string;
  /** dm-verity root hash of the running root. */
  readonly rootHash?: string;
  /** The partition UUIDs of the installed disk that was booted, lower case; what GRUB and the installer called them. */
  readonly partUuids?: {
    readonly esp: string;
    readonly boot: string;
    readonly root: string;
    readonly state: string;
    readonly data: string;
  };
  /** The system lies on arrays over two disks; `partUuids` are of the one that GRUB read. */
  readonly isMirrored?: boolean;
  /**
   * Live only: where `vmlinuz`, `initrd` and `root.img` lie that an installation copies; `hashOffsetBytes` is the
   * size of the squashfs in root.img, behind which the verity tree starts.
   */
  readonly image?: { readonly directory: string; readonly hashOffsetBytes: number };
  /** Live by PXE: the address of the root. */
  readonly fetchedFrom?: string;
  /** The device of the medium, when there is one, and where it is mounted (read-only). */
  readonly medium?: { readonly device: string; readonly mountPoint: string };
  /** State could not be mounted: the node runs but must say degraded. */
  readonly problems?: readonly string[];
}

/** On the data partition: the upgrade bundle that is on its way. */
export const UPGRADE_FOLDER = "/var/corium/upgrade";

/** On the data partition: image bundles that came before the first boot, when the folder of k0s may still get a disk of its own. */
export const WAITING_IMAGES = "/var/corium/waiting-images";

/** On the data partition: a backup that was uploaded for a restore, encrypted with a key that is held in memory only. */
export const RESTORE_UPLOADS = "/var/corium/restore";

/** Certificates of the site, PEM: trusted beside the system's for secrets, releases and the bucket of backups. Kept over boots. */
export const SITE_AUTHORITY = "/etc/corium/site-ca.pem";

/** `kept`: files, and folders that end in a slash. */
export const isKept = (kept: readonly string[], path: string): boolean =>
  kept.some((one) => (one.endsWith("/") ? `${path}/`.startsWith(one) : path === one));
