import type { KeyValueRepository } from "./meta.ts";

/**
 * Says that this machine's first boot restores a backup that cctl has yet to upload. An installation carries the record
 * over to the disk, and a reset erases it.
 */
export interface AwaitedBackup {
  readonly name: string;
  /** The SHA-256 of the decrypted backup. */
  readonly sha256: string;
  readonly clusterId: string;
}

export function readAwaitedBackup(meta: Pick<KeyValueRepository, "get">): AwaitedBackup | undefined {
  const text = meta.get("awaited-backup");
  return text === undefined ? undefined : (JSON.parse(text) as AwaitedBackup);
}

export const writeAwaitedBackup = (meta: Pick<KeyValueRepository, "set">, backup: AwaitedBackup): void =>
  meta.set("awaited-backup", JSON.stringify(backup));
