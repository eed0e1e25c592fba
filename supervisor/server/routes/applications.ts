/** Routes that describe an application, and that stop and start its pods around a restore of its data. */
import { z } from "zod";
import { findApplicationSource, readApplication } from "../../../k0s/applications/query.ts";
import { startWorkloads, stopWorkloads } from "../../../k0s/applications/stop.ts";
import { type AppError, formatError, hasErrorCode } from "../../../lib/core/app-error.ts";
import { requireController } from "../controller.ts";
import { type ErrorResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_DOCUMENT_BODY_BYTES, type Route, defineRouteWithBody } from "../route.ts";

const holderSchema = z.string().min(1).max(400).meta({ description: "names what the pods are stopped for" });

const stopSchema = z.strictObject({
  holder: holderSchema,
  command: z.string().min(1).max(4096).meta({ description: "the command that continues after an interruption" }),
  claims: z
    .array(z.string().regex(/^[^/]+\/[^/]+$/))
    .meta({ description: "stops every workload that mounts one of these claims, given as NAMESPACE/CLAIM" }),
  application: z.string().optional().meta({ description: "also stops every workload of this add-on or stack" }),
});

const startSchema = z.strictObject({
  holder: holderSchema,
  only: z
    .array(z.strictObject({ id: z.string(), images: z.record(z.string(), z.string().min(1)) }))
    .optional()
    .meta({ description: "starts only these workloads, and first gives their containers these images" }),
});

const REFUSES = { 503: "the Kubernetes API has failed" } as const;

function refuse(error: AppError): ErrorResponse {
  const status = hasErrorCode(error, "addon-busy", "pod-unmanaged", "pods-held") ? 409 : 503;
  return problem(status, formatError(error), { reason: status === 409 ? error.code : "kubernetes" });
}

export const APPLICATION_ROUTES: readonly Route[] = [
  {
    id: "getApplication",
    method: "GET",
    path: "/v1/applications/:name",
    role: "admin",
    summary: "List the workloads and volumes of the add-on and the stack with this name (controllers only)",
    refuses: REFUSES,
    async run({ services, params }): Promise<RouteResult<"getApplication">> {
      const controller = requireController(services);
      if (!controller.ok) return controller.error;
      const source = findApplicationSource(controller.value.document, params["name"] ?? "");
      const application = await readApplication(services.host, source);
      return application.ok ? jsonResponse(200, application.value) : refuse(application.error);
    },
  },
  defineRouteWithBody({
    id: "stopPods",
    method: "POST",
    path: "/v1/pods/stop",
    role: "admin",
    summary: "Stop the workloads of some claims or of an application; repeat until no pod is left (controllers only)",
    query: [{ name: "dryRun", type: "boolean", description: "if true, list the workloads without stopping them" }],
    refuses: REFUSES,
    schema: stopSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body, isDryRun, note }): Promise<RouteResult<"stopPods">> {
      const controller = requireController(services);
      if (!controller.ok) return controller.error;
      const { document } = controller.value;
      const application =
        body.application === undefined ? undefined : findApplicationSource(document, body.application);
      const stopped = await stopWorkloads(services.host, { ...body, application, isDryRun });
      if (!stopped.ok) return refuse(stopped.error);
      if (!isDryRun) note(`stopped ${stopped.value.workloads.join(", ") || "nothing"}`);
      return jsonResponse(200, stopped.value);
    },
  }),
  defineRouteWithBody({
    id: "startPods",
    method: "POST",
    path: "/v1/pods/start",
    role: "admin",
    summary: "Start the workloads that were stopped for a holder (controllers only)",
    refuses: REFUSES,
    schema: startSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    async run({ services, body, note }): Promise<RouteResult<"startPods">> {
      const controller = requireController(services);
      if (!controller.ok) return controller.error;
      const started = await startWorkloads(services.host, body.holder, body.only);
      if (!started.ok) return refuse(started.error);
      note(`started ${started.value.join(", ") || "nothing"}`);
      return jsonResponse(200, { workloads: started.value });
    },
  }),
];
