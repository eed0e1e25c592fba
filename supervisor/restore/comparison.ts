/** Lists what a restore loses and keeps, and where its sources conflict, for every plan of a restore. This file is pure. */
import { isDatastoreOnDataDisk, isDiskDatastoreChosen } from "../../api/datastore-disk.ts";
import type { RestoreAnswer } from "../../api/restore.ts";
import type { Document } from "../../config/document.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import type { BackupManifest } from "../../lib/archive/model.ts";
import type { ResourcesLostByRestore } from "./datastore/removals.ts";
import type { DatastorePreview } from "./datastore/surviving-plan.ts";

interface ComparedRestore {
  /** Undefined before the upload, when cctl itself says what the backup's age costs. */
  readonly manifest: Pick<BackupManifest, "at" | "hostname" | "withoutQuorum"> | undefined;
  readonly controllers: readonly string[];
  readonly hostname: string;
  readonly document: Document;
  readonly removals: ResourcesLostByRestore;
  /** The Nodes that joined after the backup. */
  readonly newerNodes: readonly string[];
  /** Undefined for a node in service. */
  readonly datastore: DatastorePreview | undefined;
}

const when = (condition: boolean, line: string): readonly string[] => (condition ? [line] : []);

export function compareRestore(
  restore: ComparedRestore,
): Pick<RestoreAnswer, "lost" | "kept" | "conflicts" | "documentChanges"> {
  const { manifest, controllers, hostname, document, removals, newerNodes, datastore } = restore;
  // The document of a node in service is the newer one.
  const conflicts = datastore === undefined ? [] : [datastore.conflict ?? [], removals.conflicts].flat();
  const { documentChanges } = removals;
  const usesDisk = isDiskDatastoreChosen(conflicts);
  const deleted = controllers.filter((name) => name.toLowerCase() !== hostname.toLowerCase());
  return {
    lost: [
      ...(manifest === undefined || usesDisk ? [] : listLostChanges(manifest)),
      ...removals.lost,
      ...when(
        newerNodes.length > 0,
        `the Nodes that joined after the backup, until you run \`cctl restart WORKER k0sworker\`: ${newerNodes.join(", ")}`,
      ),
      ...when(
        deleted.length > 0,
        `the Nodes of the old controllers and their pods (Kubernetes recreates pods that have an owner): ${deleted.join(", ")}`,
      ),
      ...(datastore === undefined ? [] : listLostDatastore(document, datastore)),
    ],
    kept:
      datastore === undefined
        ? [
            "the node's document, secrets, claim and disks",
            `the files in volumes, unchanged (${document.backup?.volumes ? "`cctl volume restore` returns one to an earlier copy" : "backups do not include them"})`,
          ]
        : [
            "the machine's own claim, fingerprint and disk records",
            ...when(usesDisk, "the datastore on the data disk, which k0s uses instead of the backup's"),
          ],
    ...(conflicts.length > 0 && { conflicts }),
    ...(documentChanges.length > 0 && { documentChanges }),
  };
}

const listLostChanges = ({ at, hostname, withoutQuorum }: NonNullable<ComparedRestore["manifest"]>) => [
  `every change to the cluster's objects since ${at}: objects created since then disappear, and deleted ones return`,
  ...when(
    withoutQuorum === true,
    `possibly earlier changes too: ${hostname} had no etcd quorum when it made the backup`,
  ),
];

function listLostDatastore(document: Document, { conflict, leftover }: DatastorePreview): readonly string[] {
  if (leftover !== undefined) return [`what is left in ${K0S_DATA_DIR}: ${leftover}`];
  if (conflict !== undefined) return when(conflict.chosen === "backup", "the datastore on the data disk");
  return when(
    isDatastoreOnDataDisk(document),
    "a datastore on the data disk, but only with --prefer datastore=backup: the first boot checks the disk, and otherwise stops at one",
  );
}
