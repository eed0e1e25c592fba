/** The model's routes for a restore at the first boot. The backups are real files, which cctl decrypts and verifies. */
import type { BackupsAnswer } from "../../api/backup.ts";
import type { PrepareRestoreAnswer, PrepareRestoreBody, RestoreAnswer, RestoreBody } from "../../api/restore.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { type Machine, findOpenOperation, isK0sUp } from "./cluster.ts";
import { previewDataDisk } from "./data-disk.ts";
import { compareRestore } from "../../supervisor/restore/comparison.ts";
import { formatMissingWorkerHints } from "../../supervisor/restore/progress.ts";
import { parse } from "./config-routes.ts";
import { listResourcesLostByRestore } from "../../supervisor/restore/datastore/removals.ts";
import { parseBackupDocument } from "../../supervisor/restore/fit.ts";
import { noteRequest, startFirstBoot } from "./operations.ts";
import { startRehearsal } from "./rehearsal-routes.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";
import { checkRestoreK0sChange } from "../../lib/bundle/k0s-change.ts";
import { formatError } from "../../lib/core/app-error.ts";

export const isUploadDue = ({ restore, stored, isInService }: Machine): boolean =>
  !isInService && stored !== undefined && restore !== undefined && restore.upload !== "accepted";

/** Like a node, the model probes only the addresses that are in the backup. */
function prepareRestore(request: ModelRequest<PrepareRestoreBody>): Reply {
  const { cluster, machine, body, isDryRun } = request;
  const { name, sha256, manifest } = body.backup;
  if (machine.restore?.sha256 !== sha256 && findOpenOperation(machine) !== undefined)
    return refuse("busy", "the first boot has started");
  const k0s = { from: manifest.k0sVersion, to: machine.k0sVersion ?? manifest.k0sVersion };
  const warnings = checkRestoreK0sChange(manifest, k0s.to, request.k0sConsent);
  if (!warnings.ok) return refuse(warnings.error.code, formatError(warnings.error));
  const former = manifest.controllers.map((old) => ({
    name: old.name,
    address: old.address ?? "",
    isAnswering: [...cluster.etcd].some(
      (other) => other.host === old.address && isK0sUp(other) && other.isCutOff !== true,
    ),
  }));
  const [before, after] = [parseBackupDocument(body.backup), parse(machine, body.document).document];
  const removals = listResourcesLostByRestore({ before, after, addons: [], handedOver: undefined, strayStacks: [] });
  if (!isDryRun) {
    noteRequest(request, "restore prepared");
    if (machine.restore?.sha256 !== sha256)
      machine.restore = { name, sha256, clusterId: manifest.cluster.id, k0sConsent: request.k0sConsent };
  }
  return reply<PrepareRestoreAnswer>({
    ...(k0s.from !== k0s.to && { k0s }),
    ...compareRestore({
      manifest: undefined,
      controllers: manifest.controllers.map((old) => old.name),
      hostname: machine.name,
      document: after,
      removals,
      newerNodes: [],
      datastore: previewDataDisk(machine, after, manifest.cluster.id, body.prefer),
    }),
    warnings: warnings.value,
    former,
  });
}

function receiveBackup({ machine, body }: ModelRequest<Uint8Array>): Reply {
  const { restore } = machine;
  if (restore === undefined) machine.rehearsalUpload = body;
  else if (restore.upload !== "accepted") restore.upload = body;
  return reply({ receivedBytes: body.length });
}

function acceptBackup(request: ModelRequest<RestoreBody>): Reply {
  const { machine, body } = request;
  const { restore } = machine;
  if (restore === undefined || !isUploadDue(machine)) return refuse("busy", "the node does not wait for a backup");
  if (restore.upload === undefined || sha256Of(restore.upload) !== body.sha256 || body.sha256 !== restore.sha256)
    return refuse("upload", "the uploaded backup is no longer on the node");
  if (restore.k0sConsent !== request.k0sConsent) return refuse("k0s-minor", "the backup came without the consent");
  restore.upload = "accepted";
  noteRequest(request, "backup sent");
  startFirstBoot(request);
  const backup = { at: "", hostname: "", cluster: "shop" };
  const plan = { backup, lost: [], kept: [], warnings: [], former: [], isJoinable: true, isOnDataDisk: false };
  return reply<RestoreAnswer>(
    { ...plan, checksDataDisks: true as const, status: "restoring", onto: "first-boot", hostname: machine.name },
    202,
  );
}

export const RESTORE_ROUTES = {
  "POST /v1/restore/stored": ({ cluster }: ModelRequest): Reply =>
    reply<BackupsAnswer>({
      backups: [...cluster.bucket].map(([name, { length }]) => ({
        name,
        at: "",
        sizeBytes: length,
        place: "s3://shop/",
      })),
      problems: [],
    }),
  "POST /v1/restore/stored/ID": ({ cluster, id }: ModelRequest): Reply => {
    const bytes = cluster.bucket.get(id);
    return bytes === undefined ? refuse("no-backup", "backup not found", 404) : { status: 200, json: {}, bytes };
  },
  "POST /v1/restore/prepare": prepareRestore,
  "PUT /v1/restore/backup": receiveBackup,
  "POST /v1/restore": (request: ModelRequest<RestoreBody>) =>
    request.body.rehearse === true ? startRehearsal(request) : acceptBackup(request),
  "GET /v1/restore": ({ cluster, machine: { restore } }: ModelRequest): Reply => {
    const down = [...cluster.nodes].flatMap(([name, { machine }]) => (isK0sUp(machine) ? [] : name));
    if (restore !== undefined && down.length === 0) restore.isFinished = true;
    const workers = restore?.isFinished ? [] : down.map((name) => ({ name, address: undefined }));
    const missing = workers.map(({ name }) => `Node ${name}`);
    return reply({
      state: missing.length === 0 ? "finished" : "waiting",
      missing,
      hints: formatMissingWorkerHints(workers),
    });
  },
};
