/** The type check runs these assertions: a mistake that starts to compile makes its `@ts-expect-error` an error. */
import { expectTypeOf, test } from "bun:test";
import { z } from "zod";
import type { ResponseAt } from "../api/requests.ts";
import type { ApplyAnswer, NodeAnswer, OperationAnswer } from "../api/wire.ts";
import type { NodeClient } from "../cctl/client/client.ts";
import { type AppError, hasErrorCode } from "../lib/core/app-error.ts";
import { problem } from "../supervisor/server/problem.ts";
import { defineRouteWithBody } from "../supervisor/server/route.ts";

test("a request's path selects the types of its body and its response", () => {
  expectTypeOf<ResponseAt<"GET", "/v1/node">>().toEqualTypeOf<NodeAnswer>();
  expectTypeOf<ResponseAt<"GET", `/v1/operations/${string}`>>().toEqualTypeOf<OperationAnswer>();
  expectTypeOf<ResponseAt<"POST", "/v1/config?dryRun=true">>().toEqualTypeOf<ApplyAnswer>();
  expectTypeOf((client: NodeClient) => [
    // @ts-expect-error The path is unknown.
    client.get("/v1/nodes"),
    // @ts-expect-error The path does not support this method.
    client.post("/v1/node", {}),
    // @ts-expect-error The field is misspelled.
    client.post("/v1/config", { documnet: "" }),
  ]).toBeFunction();
});

test("a server route must match the route table", () => {
  const declared = { id: "setTime", method: "POST", path: "/v1/time", role: "admin", summary: "" } as const;
  const route = { ...declared, schema: z.object({ time: z.string() }), limitBytes: 1, run: () => problem(400, "") };
  defineRouteWithBody(route);
  // @ts-expect-error The path belongs to another operation.
  defineRouteWithBody({ ...route, path: "/v1/node" });
  // @ts-expect-error The method differs.
  defineRouteWithBody({ ...route, method: "PUT" });
  // @ts-expect-error The schema has a field that the table's body lacks.
  defineRouteWithBody({ ...route, schema: z.object({ time: z.string(), zone: z.string().optional() }) });
  // @ts-expect-error The field has another type.
  defineRouteWithBody({ ...route, schema: z.object({ time: z.number() }) });
});

test("a misspelled error code does not compile", () => {
  expectTypeOf((error: AppError) => [
    hasErrorCode(error, "unreachable", "ENOENT", "http-404"),
    // @ts-expect-error The code is misspelled.
    error.code === "unreachabel",
    // @ts-expect-error The code is misspelled.
    hasErrorCode(error, "busy", "unreachabel"),
    // @ts-expect-error The reason is misspelled.
    problem(409, "", { reason: "bussy" }),
  ]).toBeFunction();
});
