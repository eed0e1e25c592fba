/**
 * `k0s backup`, which leaves the cluster's keys readable for all and packs every image bundle. So a unit of its own runs it,
 * which sees no bundles, in a folder that is in memory and is mounted only meanwhile.
 */
import { type AppError, fail } from "../kit/app-error.ts";
import type { Host } from "../kit/ports.ts";
import { ok, type Result } from "../kit/result.ts";
import { failureOf } from "./service/control.ts";

export const BACKUP_FOLDER = "/run/corium/backup";
export const BACKUP_MOUNT = "run-corium-backup.mount";
export const BACKUP_UNIT = "corium-k0s-backup.service";

const DATASTORES = { "etcd-snapshot.db": "etcd", "kine-state-backup.db": "sqlite" } as const;
const NEEDED = ["pki/ca.crt", "pki/ca.key", "k0s.yaml"];
const LIST_TIMEOUT_MS = 300_000;

export interface K0sBackup {
  readonly archive: Uint8Array;
  readonly datastore: "etcd" | "sqlite";
}

/** Erases the folder, and ends a run that a killed program has left behind. */
export const closeBackupFolder = (host: Host): Promise<Result<void, AppError>> => host.systemd.stop(BACKUP_MOUNT);

/** The folder stays mounted, whatever comes of it. */
export async function takeK0sBackup(host: Host, maxBytes: number): Promise<Result<K0sBackup, AppError>> {
  const closed = await closeBackupFolder(host);
  if (!closed.ok) return closed;
  const ran = await host.systemd.start(BACKUP_UNIT);
  if (!ran.ok) {
    // The failure is the operation's to tell, and the unit is not to stay failed beside it.
    await host.systemd.resetFailed(BACKUP_UNIT);
    return fail("k0s-backup", `k0s backup failed: ${(await lastError(host)) ?? ran.error.message}`);
  }
  const names = await host.files.list(BACKUP_FOLDER);
  if (!names.ok) return names;
  const name = names.value.find((each) => /^k0s_backup_.*\.tar\.gz$/.test(each));
  if (name === undefined) return fail("k0s-backup", "k0s backup wrote no archive");
  const path = `${BACKUP_FOLDER}/${name}`;
  const archive = await host.files.read(path, { maxBytes });
  if (!archive.ok && archive.error.code === "EFBIG") {
    return fail("backup-too-large", `a backup has at most ${maxBytes} bytes, and k0s's part of this one has more`);
  }
  if (!archive.ok) return archive;
  const listed = await host.exec({ argv: ["tar", "-tzf", path], timeoutMs: LIST_TIMEOUT_MS });
  if (listed.exitCode !== 0) return fail("k0s-backup", `k0s's archive can't be read: ${failureOf(listed)}`);
  const members = listed.stdout.split("\n").map((line) => line.replace(/^\.?\//, ""));
  // k0s leaves any other database out, with a mere warning.
  const datastore = Object.entries(DATASTORES).find(([member]) => members.includes(member))?.[1];
  if (datastore === undefined) return fail("k0s-backup", "k0s's archive holds no datastore: neither etcd nor SQLite");
  const missing = NEEDED.find((member) => !members.includes(member));
  if (missing !== undefined) return fail("k0s-backup", `k0s's archive holds no ${missing}`);
  return ok({ archive: archive.value, datastore });
}

/** What k0s or systemd said of the last run. */
async function lastError(host: Host): Promise<string | undefined> {
  const tail = await host.systemd.journalTail(BACKUP_UNIT, 20);
  const lines = tail.ok ? tail.value : [];
  const last = lines.slice(lines.findLastIndex((line) => line.startsWith("Starting ")) + 1);
  return (last.find((line) => line.startsWith("Error: ")) ?? last.find((line) => /failed/i.test(line)))?.replace(
    "Error: ",
    "",
  );
}
