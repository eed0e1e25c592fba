/** Routes for the record of which copies were made before which change of an application. */
import { z } from "zod";
import { type ApplicationRecord, MAX_RECORDED_CHANGES } from "../../../api/application-changes.ts";
import { isDnsName } from "../../../config/values/names.ts";
import { CHANGE_RECORD_PREFIX, listChangeRecords, writeChangeRecord } from "../../../k0s/cluster/change-records.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { requireController } from "../controller.ts";
import { type ErrorResponse, formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_DOCUMENT_BODY_BYTES, type Route, type RouteContext, defineRouteWithBody } from "../route.ts";

const settings = z.object({ digest: z.string(), version: z.string().optional() });

const copy = z.object({
  name: z.string(),
  node: z.string(),
  path: z.string(),
  snapshot: z.string().optional(),
  at: z.string(),
});

const copies = z.object({
  copies: z.array(copy),
  workloads: z.array(
    z.object({ id: z.string(), images: z.record(z.string(), z.string()), commandDigest: z.string().optional() }),
  ),
});

const rollback = copies.extend({ stage: z.enum(["stopping", "restoring", "applying", "finished", "abandoned"]) });

const recordSchema = z.strictObject({
  changes: z
    .array(copies.extend({ from: settings, to: settings, rollback: rollback.optional() }))
    .max(MAX_RECORDED_CHANGES)
    .meta({ description: "newest first" }),
});

export const APPLICATION_CHANGE_ROUTES: readonly Route[] = [
  {
    id: "listApplicationChanges",
    method: "GET",
    path: "/v1/application-changes",
    role: "admin",
    summary: "List the recorded changes of add-ons and stacks, and the copies made before each (controllers only)",
    run: handleList,
  },
  defineRouteWithBody({
    id: "recordApplicationChanges",
    method: "PUT",
    path: "/v1/application-changes/:name",
    role: "admin",
    summary: "Replace the recorded changes of an add-on or stack (controllers only)",
    schema: recordSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handleRecord,
  }),
];

const unavailable = (error: AppError): ErrorResponse =>
  problem(503, formatErrorForResponse(error), { reason: error.code });

async function handleList({ services }: RouteContext): Promise<RouteResult<"listApplicationChanges">> {
  const controller = requireController(services);
  if (!controller.ok) return controller.error;
  const stored = await listChangeRecords(services.host);
  if (!stored.ok) return unavailable(stored.error);
  const applications: ApplicationRecord[] = [];
  for (const { name, changes } of stored.value) {
    const parsed = recordSchema.safeParse({ changes });
    if (!parsed.success) {
      const hint = `to give up its copies, run: kubectl delete configmap -n kube-system ${CHANGE_RECORD_PREFIX}${name}`;
      return unavailable({ code: "kubernetes", message: `the record of the changes of ${name} is invalid`, hint });
    }
    applications.push({ name, ...parsed.data });
  }
  return jsonResponse(200, { applications });
}

async function handleRecord({
  services,
  params,
  body,
}: RouteContext<z.output<typeof recordSchema>>): Promise<RouteResult<"recordApplicationChanges">> {
  const controller = requireController(services);
  if (!controller.ok) return controller.error;
  const record = { name: params["name"] ?? "", ...body };
  if (!isDnsName(record.name)) return problem(400, "expected the name of an add-on or a stack");
  const written = await writeChangeRecord(services.host, record);
  return written.ok ? jsonResponse(200, record) : unavailable(written.error);
}
