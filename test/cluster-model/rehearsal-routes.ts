/** The model's routes for `cluster apply --restore --rehearse`. The spare runs no cluster that anything can reach. */
import type { ImagesAnswer } from "../../api/images.ts";
import type { RehearsalPlanAnswer, RestoreAnswer, RestoreBody } from "../../api/restore.ts";
import type { VolumeRestoreStatus } from "../../api/volume-restore.ts";
import { readBackupManifest } from "../../lib/archive/archive.ts";
import { streamFromChunks } from "../../lib/archive/stream.ts";
import { deriveRehearsalDocument } from "../../supervisor/restore/rehearsal-document.ts";
import { DURATIONS_MS, work } from "./cluster.ts";
import { parse } from "./config-routes.ts";
import { startOperation } from "./operations.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";

const PLAN = { lost: [], warnings: [], rehearsal: { blocked: [], reachable: [], untested: [] } };

export async function startRehearsal(request: ModelRequest<RestoreBody>): Promise<Reply> {
  const { cluster, machine, body, isDryRun } = request;
  const manifest = await readBackupManifest(streamFromChunks(machine.rehearsalUpload ?? new Uint8Array()));
  if (!manifest.ok) return refuse("upload", "the uploaded backup is no longer on the node");
  const { at, hostname, cluster: original } = manifest.value;
  const answer = {
    ...PLAN,
    onto: "first-boot",
    hostname: "rehearsal",
    backup: { at, hostname, cluster: original.name },
    kept: [],
    former: [],
    isJoinable: false,
    isOnDataDisk: false,
    checksDataDisks: true,
  } as const;
  if (isDryRun) return reply<RestoreAnswer>({ ...answer, status: "planned" });
  const { text, document } = parse(machine, body.document ?? "");
  machine.stored = parse(machine, deriveRehearsalDocument(text, document));
  machine.rehearsal = { cluster: original.name, backupAt: at };
  const operation = startOperation(request, "bootstrap");
  void work(cluster, machine, DURATIONS_MS.join).then(() => {
    [machine.isInService, machine.stoppedAtMs, operation.phase] = [true, undefined, "succeeded"];
    return undefined;
  });
  return reply<RestoreAnswer>({ ...answer, status: "restoring" }, 202);
}

export const REHEARSAL_ROUTES = {
  "GET /v1/images": (): Reply => reply<ImagesAnswer>({ bundles: [], architecture: "amd64", findsByHash: true }),
  "GET /v1/volume-restore": (): Reply =>
    reply<VolumeRestoreStatus>({ state: "none", items: [], locked: [], warnings: [] }),
  "POST /v1/restore/rehearsal-plan": (): Reply => reply<RehearsalPlanAnswer>(PLAN),
};
