import { z } from "zod";

import { hasErrors } from "../../../lib/core/finding.ts";
import { formatOperationBusyMessage } from "../../../state/model.ts";
import { startIfPlanConfirmed } from "../confirmed-plan.ts";
import { jsonResponse, problem, refusalToResponse, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_BODY_BYTES, MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";
import { toAddStorageResponse } from "../../operations/disk-add/inspect.ts";
import type { ReplaceAnswer } from "../../../api/wire.ts";

const replaceSchema = z.strictObject({
  array: z.string().min(1),
  old: z.string().min(1),
  new: z.string().min(1),
  wipe: z.boolean().optional(),
});
type ReplaceDiskRequest = z.output<typeof replaceSchema>;

const addSchema = z.strictObject({
  document: z.string().meta({ description: "the node's current document plus new entries under disks, raid or luks" }),
  wipeOwn: z
    .boolean()
    .optional()
    .meta({ description: "allow wipe to also erase data that a Corium node created on the new disks" }),
  confirmation: z
    .string()
    .optional()
    .meta({ description: "the confirmation token from the dry run; required to add the storage" }),
});

export const DISK_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "replaceDisk",
    method: "POST",
    path: "/v1/disks/replace",
    role: "admin",
    summary: "Replace a disk in a RAID array",
    query: [{ name: "dryRun", type: "boolean", description: "if true, return the plan without changing anything" }],
    schema: replaceSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleReplaceDisk,
  }),
  defineRouteWithBody({
    id: "addStorage",
    method: "POST",
    path: "/v1/disks/add",
    role: "admin",
    summary: "Add a document's new disks, arrays and volumes to a node in service",
    query: [{ name: "dryRun", type: "boolean", description: "if true, return the plan without changing anything" }],
    schema: addSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    run: handleAddStorage,
  }),
];

async function handleReplaceDisk({
  services,
  body,
  isDryRun,
  requester,
}: RouteContext<ReplaceDiskRequest>): Promise<RouteResult<"replaceDisk">> {
  const request = { array: body.array, old: body.old, new: body.new, isWipeAllowed: body.wipe === true };
  const planned = await services.disks.plan(request);
  if (!planned.ok)
    return problem(planned.error.code === "no-baseline" ? 409 : 503, formatErrorForResponse(planned.error), {
      reason: planned.error.code,
    });
  const { findings, steps } = planned.value;
  if (hasErrors(findings))
    return problem(409, "the disk cannot be replaced, and nothing was changed", {
      reason: "refused",
      problems: findings,
    });
  const answer: ReplaceAnswer = {
    status: "planned",
    steps: steps.map(({ id, title }) => ({ id, title })),
    warnings: findings,
  };
  if (isDryRun) return jsonResponse(200, answer);
  const started = services.disks.begin(request, planned.value, requester);
  if (started.kind === "busy")
    return problem(409, started.message, {
      reason: "busy",
      operation: started.operation,
    });
  return jsonResponse(202, { ...answer, status: "replacing", operation: started.operation } satisfies ReplaceAnswer);
}

async function handleAddStorage({
  services,
  body,
  isDryRun,
  requester,
}: RouteContext<z.output<typeof addSchema>>): Promise<RouteResult<"addStorage">> {
  const { diskAdditions } = services;
  if (diskAdditions === undefined)
    return problem(409, "storage can only be added to a node that booted from its own disk", { reason: "not-a-node" });
  // A running operation may have left its disks half set up, which would distort the plan.
  const running = services.state.operations.running();
  if (running !== undefined)
    return problem(409, formatOperationBusyMessage(running), { reason: "busy", operation: running.id });
  const planned = await diskAdditions.plan({ text: body.document, isOwnLost: body.wipeOwn === true });
  if (planned.kind === "refused") return refusalToResponse(planned);
  const answer = toAddStorageResponse(planned);
  if (isDryRun) return jsonResponse(200, answer);
  return startIfPlanConfirmed(answer, body.confirmation, "adding", () => diskAdditions.begin(planned, requester));
}
