import { z } from "zod";

import type { VolumeBackupBody } from "../../../api/volume-backup.ts";
import { queryOwnKeptVolumes } from "../../../k0s/volumes/keep/node-annotation.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { formatOperationBusyMessage } from "../../../state/model.ts";
import { isVolumeTaskRunning, requestVolumeTask } from "../../backup/volume-requests.ts";
import { volumeDestinationLocation } from "../../volume-backup/destination.ts";
import { readVolumeBackupRecord } from "../../volume-backup/records.ts";
import { findBackupFence } from "../../node/lifecycle/fence-file.ts";
import { findKubeletIdentity } from "../../node/lifecycle/first-start.ts";
import { findConflictingOperation, planVolumeTask } from "../../volume-backup/run-task.ts";
import { createVolumeBackupStatusReader } from "../../volume-backup/status.ts";
import { listDeletedVolumes } from "../../volumes/deleted.ts";
import { readRunningDocument } from "../controller.ts";
import { type ErrorResponse, formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { defineRouteWithBody, MAX_DOCUMENT_BODY_BYTES, type Route, type RouteContext } from "../route.ts";

export const VOLUME_BACKUP_ROUTES: readonly Route[] = [
  {
    id: "getVolumeBackup",
    method: "GET",
    path: "/v1/volume-backup",
    role: "readonly",
    summary: "List the node's volumes and the last good copy of each",
    run: handleGetStatus,
  },
  defineRouteWithBody({
    id: "startVolumeBackup",
    method: "POST",
    path: "/v1/volume-backup",
    role: "admin",
    summary: "Start a backup of the node's volumes, a copy of some of them, or a check of their copies",
    schema: z.strictObject({
      task: z
        .enum(["backup", "check", "copy"])
        .meta({ description: "`check` reads and verifies the node's whole repository" }),
      copy: z
        .strictObject({
          paths: z.array(z.string()).min(1),
          held: z.array(z.string()),
          isSafety: z
            .boolean()
            .optional()
            .meta({ description: "makes safety copies, which a restore takes only by their ID" }),
        })
        .optional()
        .meta({ description: "for `copy`: the volumes' directories, and the earlier snapshots that must not expire" }),
    }),
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handleStartTask,
  }),
];

const refuse = (status: 409 | 503, error: AppError): ErrorResponse =>
  problem(status, formatErrorForResponse(error), { reason: error.code });

async function handleGetStatus({ services }: RouteContext): Promise<RouteResult<"getVolumeBackup">> {
  const [{ backups }, document] = [services, readRunningDocument(services)];
  // The unit is read first, so a response that reports it as stopped includes the outcome of its task.
  const running = backups && document?.backup?.volumes ? await isVolumeTaskRunning(backups.host) : ok(false);
  if (!running.ok) return refuse(503, running.error);
  const status = backups && (await createVolumeBackupStatusReader(backups)(document));
  const { lastCopy } = readVolumeBackupRecord(services.state, document && volumeDestinationLocation(document));
  const { volumes = [] } = status ?? {};
  const node = findKubeletIdentity(services.state, document?.role)?.name;
  const published = node === undefined || volumes.length === 0 ? [] : await queryOwnKeptVolumes(services.host, node);
  const kept = published.filter(({ path }) => volumes.some((volume) => volume.path === path));
  const deleted = await listDeletedVolumes(services, document);
  return jsonResponse(200, {
    volumes,
    ...status,
    ...(kept.length > 0 && { kept }),
    ...(deleted.length > 0 && { deleted }),
    ...(lastCopy && { lastCopy }),
    isRunning: running.value,
  });
}

async function handleStartTask({
  services: { backups, state },
  body,
  note,
}: RouteContext<VolumeBackupBody>): Promise<RouteResult<"startVolumeBackup">> {
  if ((body.task === "copy") !== (body.copy !== undefined))
    return problem(400, "the task `copy` and the field `copy` must be given together", { reason: "invalid-body" });
  const plan = planVolumeTask(state);
  if (!plan.ok) return refuse(409, plan.error);
  if (backups === undefined) return problem(409, "this machine is not an installed node", { reason: "not-a-node" });
  const fence = body.task === "check" ? undefined : await findBackupFence(backups);
  if (fence !== undefined) return refuse(409, fence);
  const operation = findConflictingOperation(state);
  if (operation !== undefined)
    return problem(409, formatOperationBusyMessage(operation), { reason: "busy", operation: operation.id });
  const running = await isVolumeTaskRunning(backups.host);
  if (!running.ok) return refuse(503, running.error);
  if (running.value) {
    const hint = "`cctl volume list NODE` shows when it has finished";
    return refuse(409, { code: "busy", message: "a backup or check of the volumes is already running", hint });
  }
  const id = await requestVolumeTask(backups.host, body.task, body.copy);
  if (!id.ok) return refuse(503, id.error);
  note(body.task);
  return jsonResponse(202, { id: id.value });
}
