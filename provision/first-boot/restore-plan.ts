/**
 * Pure functions that check whether a document can be used for a restore and plan the steps that a restore adds to a
 * first boot.
 */
import type { Document } from "../../config/document.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import { joins } from "../../k0s/argv.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { Restored } from "../../state/restored.ts";

export interface UnpackStep extends StepBase {
  readonly kind: "restore:unpack";
  readonly restored: Restored;
  /** The names of the document's manifest stacks. */
  readonly stacks: readonly string[];
}

export interface TidyStep extends StepBase {
  readonly kind: "restore:tidy";
  readonly restored: Restored;
  readonly hostname: string;
}

export type RestoreStep = UnpackStep | TidyStep;

/**
 * The whole `db` directory is replaced, because an old SQLite log would corrupt the restored database and k0s does not
 * detect that.
 */
export const REPLACED = ["etcd", "db", "pki"].map((name) => `${K0S_DATA}/${name}`);

export const UNPACK = { id: "restore:unpack", title: "put the backup's datastore and certificates in place" } as const;
export const TIDY = { id: "restore:tidy", title: "delete what the former controllers left in the cluster" } as const;

/**
 * If a backup is being restored, adds the unpack step before and the cleanup step after the steps that install and
 * start k0s.
 */
export function aroundK0s<S>(
  k0sSteps: readonly S[],
  document: Document,
  hostname: string,
  restored?: Restored,
): readonly (S | RestoreStep)[] {
  if (restored === undefined) return k0sSteps;
  const stacks = document.manifests
    .map(({ name }) => name)
    .filter((name) => name !== restored.firstBoot?.handedOver?.stack);
  return [
    { kind: UNPACK.id, ...UNPACK, restored, stacks },
    ...k0sSteps,
    { kind: TIDY.id, ...TIDY, restored, hostname },
  ];
}

/**
 * Returns true if k0s's data directory is on a data disk. A reset then leaves that data in place unless it wipes the
 * disks.
 */
export const isOnDataDisk = (document: Document): boolean =>
  mountPointsOf(document).some((mountPoint) => `${K0S_DATA}/`.startsWith(`${mountPoint}/`));

const restoreUnfitError = (path: string, message: string, hint: string): Finding => ({
  severity: "error",
  code: "restore-unfit",
  path,
  message,
  hint,
});

export function lintRestore(document: Document, { datastore }: Pick<Restored, "datastore">): readonly Finding[] {
  if (document.role === "worker" || document.role === undefined) {
    return [
      restoreUnfitError(
        "role",
        "a backup is restored onto a controller",
        "give it the role that the backup's node had",
      ),
    ];
  }
  const { type } = document.storage;
  const mountPoints = mountPointsOf(document).filter((mountPoint) =>
    REPLACED.some((path) => `${mountPoint}/`.startsWith(`${path}/`)),
  );
  return [
    ...(type === datastore
      ? []
      : [
          restoreUnfitError(
            "storage.type",
            `the backup is of ${datastore}, and this is ${type}`,
            "k0s can't convert between them",
          ),
        ]),
    ...mountPoints.map((mountPoint) =>
      restoreUnfitError(
        "",
        `a disk is mounted at ${mountPoint}, and k0s restores only into a folder that it makes itself`,
        "restore onto a machine that waits for a document, with the disk at /var/lib/k0s",
      ),
    ),
  ];
}

/** Refuses `join` in a restore, because at first boot k0s would use the token to get its data instead of the backup. */
export const lintJoin = (document: Document): readonly Finding[] =>
  joins(document)
    ? [restoreUnfitError("join", "a restored controller founds its cluster, and joins none", "take join out")]
    : [];
