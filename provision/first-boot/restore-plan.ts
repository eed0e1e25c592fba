/** What a restore asks of a document, and the steps that it adds to a first boot. Pure. */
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

/** `db` goes whole: SQLite's old log would destroy the restored database, and k0s does not refuse that. */
export const REPLACED = ["etcd", "db", "pki"].map((name) => `${K0S_DATA}/${name}`);

export const UNPACK = { id: "restore:unpack", title: "put the backup's datastore and certificates in place" } as const;
export const TIDY = { id: "restore:tidy", title: "delete what the former controllers left in the cluster" } as const;

/** `k0s`: the steps that install and start it. */
export function aroundK0s<S>(
  k0s: readonly S[],
  document: Document,
  hostname: string,
  restored?: Restored,
): readonly (S | RestoreStep)[] {
  if (restored === undefined) return k0s;
  const stacks = document.manifests
    .map(({ name }) => name)
    .filter((name) => name !== restored.firstBoot?.handedOver?.stack);
  return [{ kind: UNPACK.id, ...UNPACK, restored, stacks }, ...k0s, { kind: TIDY.id, ...TIDY, restored, hostname }];
}

/** Then a reset leaves k0s's data where it is, unless it wipes the disks. */
export const isOnDataDisk = (document: Document): boolean =>
  mountPointsOf(document).some((point) => `${K0S_DATA}/`.startsWith(`${point}/`));

const unfit = (path: string, message: string, hint: string): Finding => ({
  severity: "error",
  code: "restore-unfit",
  path,
  message,
  hint,
});

export function lintRestore(document: Document, { datastore }: Pick<Restored, "datastore">): readonly Finding[] {
  if (document.role === "worker" || document.role === undefined) {
    return [unfit("role", "a backup is restored onto a controller", "give it the role that the backup's node had")];
  }
  const { type } = document.storage;
  const mountPoints = mountPointsOf(document).filter((point) =>
    REPLACED.some((path) => `${point}/`.startsWith(`${path}/`)),
  );
  return [
    ...(type === datastore
      ? []
      : [
          unfit("storage.type", `the backup is of ${datastore}, and this is ${type}`, "k0s can't convert between them"),
        ]),
    ...mountPoints.map((point) =>
      unfit(
        "",
        `a disk is mounted at ${point}, and k0s restores only into a folder that it makes itself`,
        "restore onto a machine that waits for a document, with the disk at /var/lib/k0s",
      ),
    ),
  ];
}

/** At a first boot k0s would take the token for the way to its data. */
export const lintJoin = (document: Document): readonly Finding[] =>
  joins(document) ? [unfit("join", "a restored controller founds its cluster, and joins none", "take join out")] : [];
