import { z } from "zod";
import { startAddonRemoval, planAddonRemoval } from "../../operations/addon-remove.ts";
import { startIfPlanConfirmed } from "../confirmed-plan.ts";
import { requireController } from "../controller.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { type Route, type RouteContext, MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const removeSchema = z.strictObject({
  confirmation: z
    .string()
    .optional()
    .meta({ description: "the confirmation token from the dry run; required to uninstall the add-on" }),
});

export const ADDON_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "removeAddon",
    method: "POST",
    path: "/v1/addons/:name/remove",
    role: "admin",
    summary:
      "Uninstall an add-on so that it can be removed from the document; the plan lists its volumes (controllers only)",
    query: [{ name: "dryRun", type: "boolean", description: "if true, return the plan without changing anything" }],
    schema: removeSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleRemoveAddon,
  }),
];

async function handleRemoveAddon(
  context: RouteContext<z.output<typeof removeSchema>>,
): Promise<RouteResult<"removeAddon">> {
  const { services, params, body, isDryRun, requester } = context;
  const controller = requireController(services);
  if (!controller.ok) return controller.error;
  const planned = await planAddonRemoval(services.host, params["name"] ?? "");
  if (!planned.ok) {
    const { code } = planned.error;
    return problem(code === "no-addon" ? 409 : 503, formatErrorForResponse(planned.error), { reason: code });
  }
  const { answer } = planned.value;
  if (isDryRun) return jsonResponse(200, answer);
  return startIfPlanConfirmed(answer, body.confirmation, "removing", () =>
    startAddonRemoval(services, planned.value, requester),
  );
}
