/**
 * Routes for restoring volumes. The operator's backup key never reaches the node: a response lists the repositories'
 * encrypted passwords, and cctl repeats the request with them decrypted.
 */
import { z } from "zod";
import { requireChoices } from "../../../api/messages/restore-conflict.ts";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../../config/load.ts";
import { withoutJoinBlock } from "../../../config/edit/without-join.ts";
import { findPodsOfVolumes } from "../../../k0s/volumes/bound.ts";
import { listPersistentVolumes, selectClusterVolumes } from "../../../k0s/volumes/persistent-volumes.ts";
import { type AppError, fail, formatError, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { readVolumeRestoreRecord } from "../../../state/volume-restore.ts";
import { openUploadedBackup } from "../../restore/inspect.ts";
import { readIdentityStatus } from "../../status/identity.ts";
import { addRepositoryPasswords, prepareVolumeRestore, readRestoreIdentity } from "../../volume-restore/first-boot.ts";
import { planOneVolume, readOwnCatalog } from "../../volume-restore/one-volume.ts";
import { startVolumeRestore } from "../../volume-restore/operation.ts";
import { listAllCopies } from "../../volume-restore/catalog.ts";
import { listPromises } from "../../volume-restore/promises.ts";
import { existingDataFailure } from "../../volume-restore/put-in-place.ts";
import { planMachineRestore } from "../../volume-restore/whole-machine.ts";
import { isProvisioning } from "../accept-document.ts";
import { readRunningDocument, requireController } from "../controller.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { withPlannedFiles } from "../planned-files.ts";
import { type ErrorResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_DOCUMENT_BODY_BYTES, type Route, type RouteContext, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";

const passwordsSchema = z.strictObject({
  passwords: z.record(z.string(), z.string()).meta({
    description: "the decrypted password of each repository in `locked`; empty if the backup key does not decrypt it",
  }),
});

export const preferSchema = z.record(z.string(), z.string()).optional().meta({
  description: "the ID of the chosen side for each subject in `conflicts`; the subject `*` stands for all others",
});

export const volumeKeysSchema = passwordsSchema.extend({
  mode: z.enum(["all", "readable", "none"]).meta({
    description: "`all` stops at a copy that cannot be read, `readable` takes an older one, `none` restores no data",
  }),
  prefer: preferSchema,
  promises: z
    .array(
      z.strictObject({
        path: z.string(),
        source: z.enum(["disk", "backup"]).optional(),
        snapshot: z.string().optional(),
        sequence: z.number().optional(),
      }),
    )
    .optional()
    .meta({ description: "the `promises` of the confirmed plan; the first boot stops if it cannot keep them" }),
});

const prepareSchema = volumeKeysSchema.extend({
  scope: z
    .strictObject({
      cluster: z.string().regex(/^[^./][^/]*$/),
      clusterId: z.string().optional(),
      nodes: z.array(z.string()),
      otherNodes: z.array(z.string()),
      isSingle: z.boolean().optional(),
      volumes: z.array(z.string()).optional(),
    })
    .meta({ description: "the machine whose data this one takes over" }),
});

const planSchema = prepareSchema.extend({
  document: z.string().optional().meta({ description: "the document for the first boot" }),
  secrets: z.record(z.string(), z.string()).optional().meta({ description: "its secrets, which are not stored" }),
  backup: z.string().optional().meta({ description: "the SHA-256 hash of an uploaded backup that supplies both" }),
});

const restoreSchema = passwordsSchema.extend({
  target: z.string().meta({ description: "NAMESPACE/CLAIM, or the path of a volume or a named directory" }),
  snapshot: z
    .string()
    .min(1)
    .optional()
    .meta({ description: "the start of the ID of a snapshot of any claim; default: the target's newest" }),
  prefer: volumeKeysSchema.shape.prefer,
  overwrite: z.boolean().optional().meta({ description: "confirms that existing data is replaced" }),
  empty: z.boolean().optional().meta({ description: "creates a missing volume without data" }),
  ignoreMounts: z.boolean().optional().meta({ description: "in a dry run, accepts a volume that pods still use" }),
});

const refuse = (error: AppError): ErrorResponse => problem(409, formatError(error), { reason: error.code });

function respondWithStatus({ state }: ApiServices): RouteResult<"getVolumeRestore"> {
  const record = readVolumeRestoreRecord(state.meta);
  const { locked = [], items = [], warnings = [], conflicts, isFinished } = record ?? {};
  const progress = record === undefined ? "none" : isFinished ? "finished" : "pending";
  return jsonResponse(200, { state: progress, locked, items, warnings, ...(conflicts && { conflicts }) } as const);
}

export const VOLUME_RESTORE_ROUTES: readonly Route[] = [
  {
    id: "getVolumeRestore",
    method: "GET",
    path: "/v1/volume-restore",
    role: "admin",
    summary: "Get what the first boot has restored, or the encrypted passwords that it waits for",
    run: ({ services }) => respondWithStatus(services),
  },
  {
    id: "listClusterVolumes",
    method: "GET",
    path: "/v1/volume-restore/claims",
    role: "admin",
    summary: "List the volumes of the default StorageClass on all nodes",
    async run({ services }): Promise<RouteResult<"listClusterVolumes">> {
      const controller = requireController(services);
      if (!controller.ok) return controller.error;
      const listed = await listPersistentVolumes(services.host);
      if (!listed.ok) return refuse(listed.error);
      const volumes = selectClusterVolumes(listed.value);
      const bound = await findPodsOfVolumes(services.host, listed.value);
      if (!bound.ok) return jsonResponse(200, { volumes });
      const listPods = (path: string) => bound.value.find((each) => each.path === path)?.pods ?? [];
      return jsonResponse(200, { volumes: volumes.map((each) => ({ ...each, pods: listPods(each.path) })) });
    },
  },
  defineRouteWithBody({
    id: "planVolumeRestore",
    method: "POST",
    path: "/v1/volume-restore/plan",
    role: "admin",
    summary: "Report which of another machine's volumes would come back here, and from when",
    schema: planSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handlePlan,
  }),
  defineRouteWithBody({
    id: "prepareVolumeRestore",
    method: "POST",
    path: "/v1/volume-restore/prepare",
    role: "admin",
    summary: "Make the first boot restore another machine's volumes before k0s starts",
    schema: prepareSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: ({ services, body: { passwords, ...record } }) =>
      runApiChangeExclusively(services, async () => {
        if (services.state.baseline.get() !== undefined || (await isProvisioning(services)))
          return problem(409, "the node's first boot has already started", { reason: "busy" });
        const prepared = await prepareVolumeRestore(services, record, passwords);
        return prepared.ok ? respondWithStatus(services) : refuse(prepared.error);
      }),
  }),
  defineRouteWithBody({
    id: "unlockVolumeRestore",
    method: "POST",
    path: "/v1/volume-restore/unlock",
    role: "admin",
    summary: "Give the first boot the passwords that it waits for; they are ignored if it waits for none",
    schema: volumeKeysSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body }) {
      const isWaiting = (readVolumeRestoreRecord(services.state.meta)?.locked ?? []).length > 0;
      const added = isWaiting ? await addRepositoryPasswords(services, body) : ok(undefined);
      return added.ok ? respondWithStatus(services) : refuse(added.error);
    },
  }),
  defineRouteWithBody({
    id: "listVolumeSnapshots",
    method: "POST",
    path: "/v1/volume-restore/snapshots",
    role: "admin",
    summary: "List the good copies that this node and its predecessors have made",
    schema: passwordsSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body }): Promise<RouteResult<"listVolumeSnapshots">> {
      const node = requireNode(services, readRunningDocument(services));
      if (!node.ok) return refuse(node.error);
      const { ports, document } = node.value;
      const { clusterID: clusterId } = await readIdentityStatus(ports.host, document.role);
      const catalog = await readOwnCatalog(ports, document, { ...body, clusterId });
      if (!catalog.ok) return refuse(catalog.error);
      const { locked, otherClusters, unreadable } = catalog.value;
      const snapshots = listAllCopies(catalog.value);
      if (snapshots.length === 0 && unreadable[0] !== undefined) return refuse(unreadable[0].error);
      const warnings = unreadable.map(({ error }) => formatErrorOnOneLine(error));
      return jsonResponse(200, { locked, otherClusters, snapshots, warnings });
    },
  }),
  defineRouteWithBody({
    id: "restoreVolume",
    method: "POST",
    path: "/v1/volume-restore",
    role: "admin",
    summary: "Restore one volume or named directory that no pod uses",
    query: [{ name: "dryRun", type: "boolean", description: "if true, report the plan without changing anything" }],
    schema: restoreSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handleRestore,
  }),
];

function requireNode({ host, paths, state, repositories }: ApiServices, document: Document | undefined) {
  if (repositories === undefined || document === undefined)
    return fail("not-in-service", "this node is not in service", { hint: "on a new machine, use `cctl restore`" });
  return ok({ document, ports: { host, paths, state, ...repositories } });
}

async function handlePlan({
  services,
  body,
}: RouteContext<z.output<typeof planSchema>>): Promise<RouteResult<"planVolumeRestore">> {
  const uploaded = body.backup === undefined ? undefined : services.restore?.upload.whole(body.backup);
  const opened = uploaded?.ok === true ? await openUploadedBackup(services, uploaded.value) : uploaded;
  if (opened?.ok === false) return refuse(opened.error);
  const backup = opened?.value.backup;
  const running = readRunningDocument(services);
  const text = body.document ?? backup?.document ?? "";
  const document =
    running ?? services.config.parse(backup ? withoutJoinBlock(text) : text, NOW_MS_FOR_APPLIED_DOCUMENT).document;
  if (document === undefined) return problem(400, "the document is missing or invalid", { reason: "restore-unfit" });
  const node = requireNode(services, document);
  if (!node.ok) return refuse(node.error);
  const host = withPlannedFiles(services.host, body.secrets, backup?.files);
  const stage = running === undefined ? "preview" : "in-service";
  const identity = readRestoreIdentity(services.state);
  const plan = await planMachineRestore({ ...node.value.ports, host }, { ...body, document, stage, identity });
  if (!plan.ok) return refuse(plan.error);
  const { locked, items, warnings, conflicts } = plan.value;
  const promises = stage === "preview" && { promises: listPromises(items) };
  return jsonResponse(200, { locked, items, warnings, ...(conflicts && { conflicts }), ...promises });
}

async function handleRestore({
  services,
  body,
  isDryRun,
  requester,
  note,
}: RouteContext<z.output<typeof restoreSchema>>): Promise<RouteResult<"restoreVolume">> {
  const node = requireNode(services, readRunningDocument(services));
  if (!node.ok) return refuse(node.error);
  const { ports, document } = node.value;
  const { clusterID: clusterId } = await readIdentityStatus(ports.host, document.role);
  const ignoreMounts = isDryRun && body.ignoreMounts === true;
  const plan = await planOneVolume(ports, document, { ...body, clusterId, ignoreMounts });
  if (!plan.ok) return refuse(plan.error);
  const [item] = plan.value.items;
  if (isDryRun || item === undefined) return jsonResponse(200, plan.value);
  const chosen = requireChoices(plan.value.conflicts ?? []);
  if (!chosen.ok) return refuse(chosen.error);
  const started =
    item.action === "overwrite" && body.overwrite !== true
      ? existingDataFailure(item)
      : await startVolumeRestore(services, { item, passwords: body.passwords }, requester);
  if (!started.ok) return refuse(started.error);
  note(`restoring ${item.name}`);
  return jsonResponse(202, { ...plan.value, operation: started.value });
}
