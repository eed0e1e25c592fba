/** The route that tests a registry password, which a rotation does before it is confirmed. */
import { z } from "zod";

import type { LoginAnswer } from "../../../api/wire.ts";
import { testRegistryLogin } from "../../../provision/outbound/try-login.ts";
import { readRunningDocument } from "../controller.ts";
import { jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const loginSchema = z.strictObject({
  host: z.string().meta({ description: "the registry host, as listed under registries in the document" }),
});

export const REGISTRY_LOGIN_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "tryRegistryLogin",
    method: "POST",
    path: "/v1/registries/login",
    role: "admin",
    summary: "Test the node's current password for a registry listed in its document",
    schema: loginSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleRegistryLogin,
  }),
];

async function handleRegistryLogin({
  services,
  body,
}: RouteContext<z.output<typeof loginSchema>>): Promise<RouteResult<"tryRegistryLogin">> {
  const registry = readRunningDocument(services)?.registries?.find(
    ({ host, user }) => host === body.host && user !== undefined,
  );
  if (registry === undefined)
    return problem(409, "the node's document has no credentials for this registry host", { reason: "no-login" });
  return jsonResponse(200, (await testRegistryLogin(services.host, registry)) satisfies LoginAnswer);
}
