import { z } from "zod";
import { beginRemoval, planRemoval } from "../../operations/addon-remove.ts";
import { beginAgreed } from "../agreed-plan.ts";
import { onController } from "../controller.ts";
import { json, problem, sentence } from "../problem.ts";
import type { Reply } from "../reply.ts";
import { type Route, type RouteContext, SMALL_BODY_BYTES, withBody } from "../route.ts";

const removeSchema = z.strictObject({
  confirmation: z.string().optional().meta({ description: "as the dry run gave it; nothing is done without" }),
});

export const ADDON_ROUTES: readonly Route[] = [
  withBody({
    id: "removeAddon",
    method: "POST",
    path: "/v1/addons/:name/remove",
    role: "admin",
    summary: "on a controller: uninstall an add-on, so that it may leave the document; the plan names its volumes",
    query: [{ name: "dryRun", type: "boolean", description: "true: only plan" }],
    schema: removeSchema,
    limitBytes: SMALL_BODY_BYTES,
    run: handleRemoveAddon,
  }),
];

async function handleRemoveAddon(context: RouteContext<z.output<typeof removeSchema>>): Promise<Reply<"removeAddon">> {
  const { services, params, body, isDryRun, requester } = context;
  const controller = onController(services);
  if (!controller.ok) return controller.error;
  const planned = await planRemoval(services.host, params["name"] ?? "");
  if (!planned.ok) {
    const { code } = planned.error;
    return problem(code === "no-addon" ? 409 : 503, sentence(planned.error), { reason: code });
  }
  const { answer } = planned.value;
  if (isDryRun) return json(200, answer);
  return beginAgreed(answer, body.confirmation, "removing", () => beginRemoval(services, planned.value, requester));
}
