import { z } from "zod";
import type { ErrorCode } from "../../../lib/core/error-code.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { StoppedArraysAnswer } from "../../../api/wire.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { jsonResponse, problem, type ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { Route } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const startSchema = z.strictObject({
  confirmation: z
    .string()
    .min(1)
    .meta({ description: "the confirmation token for this array from GET /v1/arrays/stopped" }),
});

const CONFLICT_CODES = new Set<ErrorCode>(["busy", "not-stopped", "too-few-members", "changed"]);

const toProblemResponse = (error: AppError): ErrorResponse =>
  problem(CONFLICT_CODES.has(error.code) ? 409 : 503, formatErrorForResponse(error), { reason: error.code });

export const ARRAY_START_ROUTES: readonly Route[] = [
  {
    id: "listStoppedArrays",
    method: "GET",
    path: "/v1/arrays/stopped",
    role: "readonly",
    summary: "List stopped RAID 5 and 6 arrays and the risk of data loss from starting each",
    async run({ services }) {
      const found = await services.arrayStarts.stopped();
      return found.ok
        ? jsonResponse(200, { arrays: found.value } satisfies StoppedArraysAnswer)
        : toProblemResponse(found.error);
    },
  },
  defineRouteWithBody({
    id: "startArray",
    method: "POST",
    path: "/v1/arrays/:name/start",
    role: "admin",
    summary: "Start a degraded array after an unclean shutdown, and the mounts and services that depend on it",
    schema: startSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    dryRunRefusal: problem(
      400,
      "dryRun is not supported here; use GET /v1/arrays/stopped to preview the start; nothing was changed",
      {
        reason: "invalid-query",
      },
    ),
    async run({ services, params, body, note }) {
      const name = params["name"] ?? "";
      const started = await runApiChangeExclusively(services, () =>
        services.arrayStarts.start(name, body.confirmation),
      );
      if (!started.ok) return toProblemResponse(started.error);
      note(started.value.message);
      return jsonResponse(200, started.value);
    },
  }),
];
