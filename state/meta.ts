import type { Database } from "./sqlite.ts";

export type StateMetadataKey =
  /** The ID of the installation on the system disk. */
  | "installation"
  /** Recorded once the bootstrap marker and the baseline both exist. From then on, a missing marker means damage. */
  | "in-service-at-ms"
  /** The earliest plausible time. Earlier clock readings are not trusted. */
  | "time-floor-ms"
  /** Set by a reset. The node then waits until it is claimed and given a document. */
  | "held"
  /**
   * Set when the operator CA was removed in the rescue menu. The node may then be claimed again although it is in
   * service.
   */
  | "re-keyed"
  /** Set by a first boot without an owner, until the node is claimed (supervisor/node/identity/late-claim.ts). */
  | "late-claim"
  /**
   * A one-time consent to erase data that Corium created, with who gave it and when (supervisor/node/storage/wipe-own-consent.ts).
   */
  | "wipe-own"
  /** The disks that each document selected when an operator sent it (supervisor/first-boot/confirmed-disks.ts). */
  | "confirmed-disks"
  /** The network interface that the last document's confirmed plan showed (supervisor/first-boot/node-link.ts). */
  | "confirmed-link"
  /** The part of the baseline that names the interface of the virtual IP (state/baseline.ts). */
  | "vrrp-interface"
  /** The part of the baseline that says that k0s runs without Autopilot (state/baseline.ts). */
  | "autopilot-off"
  /** The values that the cluster has instead of the defaults (state/inherited.ts). */
  | "inherited-settings"
  /** The last audit record of the console that the daemon has printed at its start (supervisor/server/audit-journal.ts). */
  | "audit-printed-seq"
  /** The random key for secret fingerprints. It is never shown. */
  | "fingerprint-key"
  /** A keyed fingerprint of the last join token and its source (supervisor/first-boot/join-token.ts). */
  | "join-token"
  /** The boot in which the node last warned about the encryption of its system partitions. */
  | "reminded-of-encryption"
  /** The boot in which the node last warned about other installed systems in the machine. */
  | "said-other-systems"
  /** The operation and renderer version of the last automatic re-render (apply/rerender). */
  | "rendered"
  /**
   * The progress of the Kubernetes Node since installation (supervisor/node/lifecycle/first-start.ts). Absent if an older release
   * installed the node.
   */
  | "node-seen"
  /** The labels and taints of earlier documents, and whether the Node lacks a change (apply/labels/own-node.ts). */
  | "node-labels"
  /** The status of the CNI handover, and the record of its completion (state/handover.ts). */
  | "handover"
  | "handed-over"
  /** The results and due times of scrubs, trims and SMART checks (supervisor/disk-health/records.ts). */
  | "scrubs"
  | "trims"
  | "smart"
  /** The storage that is being added to the running node (supervisor/operations/disk-add/model.ts). */
  | "disk-add"
  /** The node's new address after a move, until etcd has been updated with it (apply/move/complete.ts). */
  | "peer-address-due"
  /** The directories of volumes that may hold the data of deleted claims (supervisor/volumes/deleted.ts). */
  | "deleted-volume-roots"
  /** The ID of the boot in which the node moved while it ran pods (apply/move/complete.ts). */
  | "moved-in-boot"
  /**
   * The releases in the slots and those that failed, and the trial boot in progress (supervisor/upgrade/records.ts).
   */
  | "releases"
  | "trial"
  | "network-trials"
  /** The last restore, and the controllers that existed before it (state/restored.ts). */
  | "restored"
  /** The backup that the first boot waits for (state/awaited.ts). */
  | "awaited-backup"
  /** What the first boot may do, and has done, with a datastore on a reused disk (state/first-boot-datastore.ts). */
  | "datastore-request"
  | "datastore-decision"
  /** The time of the cluster's last restore before this node joined, from its token (state/restored.ts). */
  | "joined-after-restore"
  /** Set if the first boot waits for image bundles that are yet to be uploaded (supervisor/first-boot/wait-for-uploads.ts). */
  | "awaits-images"
  /** The SHA-256 of the document that the operator sent with `--kubernetes` (state/k0s-consent.ts). */
  | "k0s-consent"
  /** The machine whose volumes the first boot restores (state/volume-restore.ts). */
  | "volume-restore"
  /** The PersistentVolumes that are being bound to this node (supervisor/volume-restore/rebind.ts). */
  | "volume-rebind"
  /** The node and the pods of each volume, as this controller last saw them (supervisor/volumes/placement-watch.ts). */
  | "volume-placement"
  /** The time from which the k0s data dates, if a restore or unfencing made that later than the first boot. */
  | "data-dates"
  /** The last release index, and the outcome of the upgrade timer's last run (supervisor/upgrade/auto/records.ts). */
  | "index"
  | "automatic"
  /** The last good scheduled backup, and any failure since then (supervisor/backup/records.ts). */
  | "backups"
  /** The name and password of the node's restic repository, and its copies (supervisor/volume-backup/records.ts). */
  | "volume-repository"
  | "volume-backups"
  /** The machines whose volumes this one has taken over (supervisor/volume-backup/takeovers.ts). */
  | "volume-takeover"
  /** The directories whose staged copies may still exist (supervisor/volume-backup/stage-cleanup.ts). */
  | "volume-stages"
  /**
   * The certificate expiry warnings that were already issued, and how far in advance
   * (supervisor/certificates/certificate-watch.ts).
   */
  | "told-certificates";

export interface KeyValueRepository {
  get(key: StateMetadataKey): string | undefined;
  set(key: StateMetadataKey, value: string): void;
  remove(key: StateMetadataKey): void;
  /** Returns the earliest plausible time, or 0 if none is recorded. */
  timeFloorMs(): number;
  /** Raises the time floor. A lower value is ignored. */
  raiseTimeFloor(toMs: number): void;
}

export function createKeyValueRepository(database: Database): KeyValueRepository {
  const select = database.prepare<[string], { value: string }>("SELECT value FROM meta WHERE key = ?");
  const upsert = database.prepare(
    "INSERT INTO meta (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value",
  );
  const raise = database.prepare(
    `INSERT INTO meta (key, value) VALUES ('time-floor-ms', ?) ON CONFLICT (key) DO UPDATE
     SET value = excluded.value WHERE CAST(excluded.value AS INTEGER) > CAST(value AS INTEGER)`,
  );
  const remove = database.prepare("DELETE FROM meta WHERE key = ?");
  return {
    get: (key) => select.get(key)?.value,
    set: (key, value) => void upsert.run(key, value),
    remove: (key) => void remove.run(key),
    timeFloorMs: () => Number(select.get("time-floor-ms")?.value ?? 0),
    raiseTimeFloor: (toMs) => void raise.run(String(Math.floor(toMs))),
  };
}
